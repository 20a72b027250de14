// Package underlay decides whether the traffic between nodes may cross the internet. A cluster must then encrypt all its
// networks, unless the daemons have the setting trusted-underlay.
package underlay

import (
	"fmt"
	"iter"
	"net/netip"

	"github.com/swarmnet/swarmnet"
)

// TrustHint names the alternative to encryption.
const TrustHint = "if the network between the nodes is your own, set `trusted-underlay: true` in daemon.yaml instead"

// sharedRange is that of RFC 6598, which VPNs such as Tailscale use.
var sharedRange = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether an address is outside the private ranges: those of RFC 1918, 100.64.0.0/10, fc00::/7, and
// the link-local and loopback ones.
func IsPublic(addr netip.Addr) bool {
	addr = addr.Unmap()
	return addr.IsGlobalUnicast() && !addr.IsPrivate() && !sharedRange.Contains(addr)
}

// Describe says that a node has a public address.
func Describe(node string, addr netip.Addr) string {
	return fmt.Sprintf("%s has the public address %s", node, addr)
}

// PublicNode describes the first node by name with a public data path address, or returns "". Behind NAT, that is the
// advertised address. The other addresses of a node do not count, because they only carry encrypted traffic.
func PublicNode(nodes iter.Seq[swarmnet.Node]) string {
	var first *swarmnet.Node
	for n := range nodes {
		if IsPublic(n.Description.VTEP) && (first == nil || n.Name() < first.Name()) {
			first = &n
		}
	}
	if first == nil {
		return ""
	}
	return Describe("node "+first.Name(), first.Description.VTEP)
}

// Exposure is PublicNode for a cluster that has traffic between nodes. It returns "" for a single node.
func Exposure(nodes iter.Seq[swarmnet.Node]) string {
	count := 0
	for range nodes {
		count++
		if count > 1 {
			return PublicNode(nodes)
		}
	}
	return ""
}

// Fix returns the steps that encrypt all networks. port is the cluster's UDP port for WireGuard.
func Fix(port uint16) string {
	return fmt.Sprintf("open UDP port %d between the nodes, and run `swarmnet cluster update --encrypt-all` on a manager; %s",
		port, TrustHint)
}
