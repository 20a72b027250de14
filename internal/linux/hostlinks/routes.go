package hostlinks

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
