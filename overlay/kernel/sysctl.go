package kernel

import (
	"errors"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay"
)

// vxlanSourcePorts limits VXLAN packets to 63 source ports. Each port costs a conntrack entry on both hosts, and is one
// flow for ECMP and receive queues. A device without a range of its own takes that of its namespace for each packet
// (udp_flow_src_port in include/net/udp.h). So existing devices follow, although their own range cannot be changed.
// The fabric's few sockets get the same ports.
var vxlanSourcePorts = [2]string{"net/ipv4/ip_local_port_range", "61000\t61063"}

// ensureSysctls enables forwarding in the fabric, and sets up both ends of its link. The effective value of
// rp_filter is the maximum of "all" and the device's own value, so both are set.
func ensureSysctls(c *conns, d overlay.Desired) error {
	fabric := [][2]string{
		{"net/ipv4/ip_forward", "1"},
		{"net/ipv4/conf/all/rp_filter", "0"},
		{"net/ipv4/conf/default/rp_filter", "0"},
		{"net/ipv4/conf/" + UplinkName + "/rp_filter", "0"},
		{"net/ipv4/conf/" + UplinkName + "/accept_local", "1"}, // a client outside the cluster may have an address of the fabric
		{"net/ipv4/conf/all/send_redirects", "0"},
		{"net/ipv4/conf/default/send_redirects", "0"},
		{"net/ipv6/conf/all/disable_ipv6", "0"}, // may be disabled on the host
		{"net/ipv6/conf/default/disable_ipv6", "0"},
		{"net/ipv6/conf/all/forwarding", "1"},
		{"net/ipv6/conf/default/accept_dad", "0"},
		{"net/ipv6/conf/default/accept_ra", "0"},
		{"net/ipv6/conf/default/addr_gen_mode", "1"}, // no link-local addresses on ports and bridges, and no packets for their management
		{"net/ipv4/ip_early_demux", "0"},             // a router need not look for a socket for each packet
		vxlanSourcePorts,
		nl.KeepIdleTCP,
		nl.LiberalTCP,
		{"net/bridge/bridge-nf-call-iptables", "0"},
		{"net/bridge/bridge-nf-call-ip6tables", "0"},
		{"net/bridge/bridge-nf-call-arptables", "0"},
	}
	hostLink := [][2]string{
		{"net/ipv4/conf/" + HostLink + "/rp_filter", hostLinkRPFilter(c.host)},
		{"net/ipv4/conf/" + HostLink + "/route_localnet", "1"},
	}
	return errors.Join(c.fabric.Sysctls(append(fabric, bridgeSysctls(d)...)), c.host.Sysctls(hostLink))
}

// hostLinkRPFilter returns the rp_filter for the host's end of the link, on which the strict mode would drop replies.
// Only the loose mode overrides a strict "all". It costs a route lookup for each packet, so it is off on other hosts.
func hostLinkRPFilter(host *nl.Conn) string {
	const off, strict, loose = "0", "1", "2"
	if all, err := host.GetSysctl("net/ipv4/conf/all/rp_filter"); err != nil || all == strict {
		return loose
	}
	return off
}

// bridgeSysctls returns the settings of the networks' bridges. A new bridge needs them at once. Replies of published
// ports take another path than the requests, and a client may have an address of the fabric. With both settings the
// kernel also saves a route lookup for the source of each packet.
func bridgeSysctls(d overlay.Desired) (out [][2]string) {
	for _, n := range d.Networks {
		dir := "net/ipv4/conf/" + overlay.BridgeName(n.VNI)
		out = append(out, [2]string{dir + "/rp_filter", "0"}, [2]string{dir + "/accept_local", "1"})
	}
	return out
}

func wantsIPv6(d overlay.Desired) bool {
	for _, n := range d.Networks {
		for _, p := range n.Addrs {
			if p.Addr().Is6() {
				return true
			}
		}
	}
	return false
}
