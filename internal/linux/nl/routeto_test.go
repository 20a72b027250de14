package nl_test

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

func TestKernelRouteToInBothFamilies(t *testing.T) {
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.IPv6)
	host := kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1500, kerneltest.End{NS: host, Name: "lan", Addrs: []string{"192.0.2.1/24", "2001:db8::1/64"}},
		kerneltest.End{NS: kerneltest.NewNamespace(t), Name: "eth0"})
	host.With(func(c *nl.Conn) error {
		for _, to := range []string{"192.0.2.2", "2001:db8::2"} {
			if device, _, err := c.RouteTo(netip.MustParseAddr(to), netip.Addr{}, ""); device != "lan" {
				t.Errorf("the route to %s leads to %q: %v", to, device, err)
			}
		}
		return nil
	})
}
