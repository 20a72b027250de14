package dns

import (
	"net/netip"
	"strings"
	"testing"
)

// A server that the sandbox cannot ask itself must not become a way around a rule that drops its queries.
func TestUpstreamsOverABridge(t *testing.T) {
	v4, v6, jailed := netip.MustParseAddr("172.30.0.2"), netip.MustParseAddr("fd00:30::2"), netip.MustParseAddr("172.31.0.2")
	onlyIPv4, both, confined := Bridged{IPv4: v4}, Bridged{IPv4: v4, IPv6: v6}, Bridged{IPv4: jailed}
	at53 := func(servers string) (out []netip.AddrPort) {
		for server := range strings.FieldsSeq(servers) {
			out = append(out, netip.AddrPortFrom(netip.MustParseAddr(server), 53))
		}
		return out
	}
	srv := NewServer(Config{
		IsHostAddr: func(a netip.Addr) bool { return a.String() == "192.0.2.1" },
		IsConfined: func(a netip.Addr) bool { return a == jailed },
		BehindStub: func() []netip.AddrPort { return at53("2001:db8::54 192.0.2.54") },
	})
	const byHost = "the host"
	for _, c := range []struct {
		bridged       Bridged
		servers, want string
	}{
		{both, "192.0.2.53 2001:db8::53", "192.0.2.53 2001:db8::53"},
		{onlyIPv4, "2001:db8::53 192.0.2.53", "192.0.2.53"},
		{both, "fe80::1%eth0 192.0.2.53", "192.0.2.53"},
		{both, "192.0.2.53 127.0.0.1 192.0.2.1", "192.0.2.53"},
		{both, "127.0.0.53 192.0.2.53", byHost},
		{both, "::1", byHost},
		{both, "192.0.2.1 192.0.2.53", byHost},
		{onlyIPv4, "2001:db8::53", byHost},
		{both, "", byHost},
		{Bridged{}, "192.0.2.53", byHost},
		{Bridged{IPv4: v4, HasPolicy: true}, "192.0.2.53", byHost},
		{confined, "127.0.0.53", "192.0.2.54"},
		{confined, "192.0.2.1 192.0.2.53", "192.0.2.53"},
		{confined, "127.0.0.1 2001:db8::53", ""},
		{Bridged{IPv4: jailed, HasPolicy: true}, "192.0.2.53", "192.0.2.53"},
	} {
		servers, asksItself := newSandbox(srv, Client{Bridged: c.bridged}).upstreamsOverBridge(at53(c.servers))
		got := []string{byHost}
		if asksItself {
			got = nil
		}
		for _, u := range servers {
			got = append(got, u.Addr().String())
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("of %q, a sandbox with %+v asks %q, want %q", c.servers, c.bridged, got, c.want)
		}
	}
}
