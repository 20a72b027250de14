package daemon

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
)

// parseHostAddrs parses INTERFACE=ADDRESS ….
func parseHostAddrs(s string) (host hostAddrs) {
	for _, pair := range strings.Fields(s) {
		link, addr, _ := strings.Cut(pair, "=")
		host = append(host, hostAddr{netip.MustParseAddr(addr), link})
	}
	return host
}

func TestOnlyUplinksAreAdvertised(t *testing.T) {
	roles := hostlinks.Roles{GuestBridges: []string{"br-shop"}, Tunnels: []string{"wg0"}}
	for _, c := range []struct{ has, want string }{
		{"eth0=192.0.2.1 br-shop=172.18.0.1", "192.0.2.1"},
		{"eth0=2001:db8::1 br-shop=172.18.0.1", "2001:db8::1"},
		{"br-shop=172.18.0.1", "172.18.0.1"},
		{"eth0=192.0.2.1 br-shop=172.18.0.1 wg0=10.8.0.2", "192.0.2.1"},
		{"eth0=2001:db8::1 wg0=10.8.0.2", "10.8.0.2"},
		{"eth0=192.0.2.1 eth1=10.0.0.1 br-shop=172.18.0.1", "this host has several addresses, 192.0.2.1 (eth0), 10.0.0.1 (eth1):"},
	} {
		addr, err := parseHostAddrs(c.has).chooseAdvertised(roles)
		got := addr.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
