package trace

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
)

func TestTraceOfAPrivatePort(t *testing.T) {
	const outside = "203.0.113.7"
	for _, c := range []struct{ addrs, own, from, to, want string }{
		{"100.64.0.0/10", "100.64.0.1", "box", ":8080", "probe ok TCP to 100.64.0.1:8080"},
		{"100.64.0.0/10", "100.64.0.1", "box", "100.64.0.1:8080", "private ok it is private, for the nodes' addresses in 100.64.0.0/10"},
		{"100.64.0.0/10", "100.64.0.1", "100.64.0.9", "100.64.0.1:8080", "can connect to 100.64.0.1, if its packets arrive on wg0"},
		{"100.64.0.0/10", "100.64.0.1", outside, "100.64.0.1:8080", "admits only clients in that range"},
		{"100.64.0.0/10", "100.64.0.1", outside, "192.0.2.1:8080", "it is private: service web opens it only at"},
		{"100.64.0.0/10", "", "box", ":8080", "this node has no address in that range"},
		{"127.0.0.1/32", "127.0.0.1", "box", ":8080", "only programs of the host itself"},
		{"127.0.0.1/32", "127.0.0.1", outside, "127.0.0.1:8080", "only programs of the host itself"},
		{"192.0.2.0/24", "192.0.2.1", "box", "192.0.2.2:8080", "private ok it is private, for the nodes' addresses in 192.0.2.0/24"},
	} {
		in, addrs := world(), netip.MustParsePrefix(c.addrs)
		s := in.Set.Services["web"]
		s.Ports = []model.PortSpec{{Published: 8080, Target: 80, HostIP: addrs.Addr(), PrefixLen: uint32(addrs.Bits())}}
		in.Set.Services["web"], in.From, in.To = s, c.from, c.to
		in.Private = []ingress.PrivateRange{{Range: addrs}}
		if c.own != "" {
			in.Private[0].At = []ingress.HostAddr{{Addr: netip.MustParseAddr(c.own), Interface: "wg0"}}
		}
		got := ""
		_ = Run(t.Context(), in, &fake{in: &in}, func(s Step) error {
			got += s.Step + " " + string(s.Verdict) + " " + s.Found + " " + s.Why + "\n"
			return nil
		})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s to %s on %s: got\n%swant %s", c.from, c.to, c.addrs, got, c.want)
		}
	}
}
