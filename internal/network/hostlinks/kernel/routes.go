package kernel

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// PrivateRoutes returns the host's private IPv4 addresses, and such destinations in all its routing tables.
func PrivateRoutes() ([]netip.Prefix, error) {
	host, err := nl.Open("")
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return host.PrivateRoutes()
}

// LinkTo returns the name of the interface through which the host routes packets to an address, or "" if it has none.
func LinkTo(addr netip.Addr) string {
	host, err := nl.Open("")
	if err != nil {
		return ""
	}
	defer host.Close()
	name, _, _ := host.RouteTo(addr, netip.Addr{}, "")
	return name
}
