package kernel

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// A UDP flow never ends, so a client that an older daemon has admitted would stay.
func TestFlowsOfPublicClientsBypassAPrivatePort(t *testing.T) {
	for _, c := range []struct {
		addrs, host, client string
		bypasses            bool
	}{
		{"10.0.0.0/16", "10.0.0.1", "203.0.113.9", true},
		{"10.0.0.1/32", "10.0.0.1", "203.0.113.9", true},
		{"fd00::/64", "fd00::1", "2001:db8::9", true},
		{"10.0.0.0/16", "10.0.0.1", "192.168.0.9", false},
		{"198.51.100.0/24", "198.51.100.1", "198.51.100.9", false},
		{"198.51.100.1/32", "198.51.100.1", "203.0.113.9", false},
		{"127.0.0.0/8", "127.0.0.1", "127.0.0.1", false},
	} {
		port := ingress.Port{Protocol: model.UDP, Published: 53, HostIP: netip.MustParseAddr(c.host), Private: netip.MustParsePrefix(c.addrs)}
		ports := []ingress.Port{port}
		_, aliases := assignAliases(ports)
		flow := nl.Flow{
			Src: netip.AddrPortFrom(netip.MustParseAddr(c.client), 4000), Dst: netip.AddrPortFrom(port.HostIP, port.Published),
			ReplySrc: netip.AddrPortFrom(netip.MustParseAddr(fabricEnd), aliases[port.Key()]),
		}
		if got := privateBypassFilter(ports)(flow); got != c.bypasses {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
