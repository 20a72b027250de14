package desired

import "net/netip"

// BridgedAddrs returns the task's IPv4 and IPv6 address on its default routes, if these lead over a bridge network. The
// host's rules see those addresses.
func (t Task) BridgedAddrs() (ipv4, ipv6 netip.Addr) {
	for _, i := range t.Sandbox.Interfaces {
		if isOnBridge := i.VNI.Local() && i.Parent == "" && i.Wish == nil; !isOnBridge {
			continue
		}
		for _, gateway := range i.DefaultVia {
			for _, own := range i.Addrs {
				switch {
				case gateway.Is4() && own.Addr().Is4():
					ipv4 = own.Addr()
				case gateway.Is6() && own.Addr().Is6() && !t.Sandbox.WithoutIPv6:
					ipv6 = own.Addr()
				}
			}
		}
	}
	return ipv4, ipv6
}
