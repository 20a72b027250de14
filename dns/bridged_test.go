package dns

import (
	"net/netip"
	"strings"
	"testing"
)

// A server that the sandbox cannot ask itself must not become a way around a rule that drops its queries.
func TestUpstreamsOverABridge(t *testing.T) {
	onlyIPv4, both := Families{IPv4: true}, Families{IPv4: true, IPv6: true}
	srv := NewServer(Config{IsHostAddr: func(a netip.Addr) bool { return a.String() == "192.0.2.1" }})
	for _, c := range []struct {
		bridged       Families
		servers, want string
	}{
		{both, "192.0.2.53 2001:db8::53", "192.0.2.53 2001:db8::53"},
		{onlyIPv4, "2001:db8::53 192.0.2.53", "192.0.2.53"},
		{both, "fe80::1%eth0 192.0.2.53", "192.0.2.53"},
		{both, "192.0.2.53 127.0.0.1 192.0.2.1", "192.0.2.53"},
		{both, "127.0.0.53 192.0.2.53", ""},
		{both, "::1", ""},
		{both, "192.0.2.1 192.0.2.53", ""},
		{onlyIPv4, "2001:db8::53", ""},
		{both, "", ""},
		{Families{}, "192.0.2.53", ""},
	} {
		var upstreams []netip.AddrPort
		for server := range strings.FieldsSeq(c.servers) {
			upstreams = append(upstreams, netip.AddrPortFrom(netip.MustParseAddr(server), 53))
		}
		sb := newSandbox(srv, Client{Bridged: c.bridged})
		var got []string
		for _, u := range sb.upstreamsOverBridge(upstreams) {
			got = append(got, u.Addr().String())
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("of %q, a sandbox with %+v asks %q, want %q", c.servers, c.bridged, got, c.want)
		}
	}
}
