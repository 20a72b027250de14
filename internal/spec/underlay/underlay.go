// Package underlay decides whether the traffic between nodes may cross the internet. A cluster must then encrypt all its
// networks, unless the daemons have the setting trusted-underlay.
package underlay

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// TrustHint names the alternative to encryption.
const TrustHint = "if the network between the nodes is your own, set `trusted-underlay: true` in daemon.yaml instead"

// PrivateRanges have the addresses that the internet does not route (RFC 1918, RFC 6598, RFC 4193).
var PrivateRanges = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("fc00::/7"),
}

// IsPublic reports whether an address is outside PrivateRanges, and neither link-local nor on loopback.
func IsPublic(addr netip.Addr) bool {
	addr = addr.Unmap()
	return addr.IsGlobalUnicast() && !slices.ContainsFunc(PrivateRanges, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Describe says that a node has a public address.
func Describe(node string, addr netip.Addr) string {
	return fmt.Sprintf("%s has the public address %s", node, addr)
}

// PublicNode describes the first node by name with a public data path address, or returns "". Behind NAT, that is the
// advertised address. The other addresses of a node do not count, because they only carry encrypted traffic.
func PublicNode(nodes iter.Seq[model.Node]) string {
	var first *model.Node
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
func Exposure(nodes iter.Seq[model.Node]) string {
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
