package kernel

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// farAway stands for clients beyond a router. These addresses are reserved for documentation, and get no packet.
var farAway = []netip.Addr{netip.MustParseAddr("203.0.113.254"), netip.MustParseAddr("3fff::1")}

// Unrouted returns the families of ips in which the host could not reply to distant clients. A lookup from the link's
// own address also finds the default routes of other tables.
func (h Host) Unrouted(link floating.Link, ips []netip.Addr) (faults floating.Faults) {
	c, err := nl.Open(h.NS)
	if err != nil {
		return 0 // Read reports that
	}
	defer c.Close()
	for _, ip := range ips {
		switch _, _, err := c.RouteTo(OfFamily(farAway, ip), OfFamily(link.Own, ip), ""); {
		case err == nil:
		case ip.Is4():
			faults |= floating.NoRoute4
		default:
			faults |= floating.NoRoute6
		}
	}
	return faults
}

// Received returns floating.Input.Received for a link, or 0 if it cannot be read.
func (h Host) Received(link int) uint64 {
	c, err := nl.Open(h.NS)
	if err != nil {
		return 0
	}
	defer c.Close()
	n, err := c.Received(link)
	if err != nil {
		return 0
	}
	return n + 1
}
