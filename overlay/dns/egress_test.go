package dns

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// A server that the sandbox cannot ask itself must not become a way around a rule that drops its queries.
func TestWhoAsksWhichUpstreams(t *testing.T) {
	yes, no := func() bool { return true }, func() bool { return false }
	onlyIPv4, both := Egress{Direct: true, IPv4: true, Confined: no}, Egress{Direct: true, IPv4: true, IPv6: true, Confined: no}
	confined, confinedOnBridge := Egress{IPv4: true, Confined: yes}, Egress{Direct: true, IPv4: true, Confined: yes}
	at53 := func(servers string) (out []netip.AddrPort) {
		for server := range strings.FieldsSeq(servers) {
			out = append(out, netip.AddrPortFrom(netip.MustParseAddr(server), 53))
		}
		return out
	}
	srv := NewServer(Config{
		IsHostAddr: func(a netip.Addr) bool { return a.String() == "192.0.2.1" },
		BehindStub: func() []netip.AddrPort { return at53("2001:db8::54 192.0.2.54") },
	})
	const byHost = "the host"
	for _, c := range []struct {
		egress        Egress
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
		{Egress{}, "192.0.2.53", byHost},
		{Egress{IPv4: true, Confined: no}, "192.0.2.53", byHost},
		{confined, "127.0.0.53", "192.0.2.54"},
		{confined, "192.0.2.1 192.0.2.53", "192.0.2.53"},
		{confined, "127.0.0.1 2001:db8::53", ""},
		{confined, "192.0.2.53", "192.0.2.53"},
		{confined, "192.0.2.53 127.0.0.53", "192.0.2.53 192.0.2.54"},
		{confined, "", ""},
		{confinedOnBridge, "127.0.0.53", "192.0.2.54"},
		{confinedOnBridge, "2001:db8::53", ""},
	} {
		srv.cfg.Upstreams = func() []netip.AddrPort { return at53(c.servers) }
		servers, fromInside := srv.chooseUpstreams(c.egress)
		got := []string{byHost}
		if fromInside {
			got = ordered.Map(servers, func(u netip.AddrPort) string { return u.Addr().String() })
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("of %q, a sandbox with %+v asks %q, want %q", c.servers, c.egress, got, c.want)
		}
	}
}
