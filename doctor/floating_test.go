package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestFloatingAddresses(t *testing.T) {
	n1, n2, other := model.MAC{2}, model.MAC{4}, model.MAC{6}
	for _, c := range []struct {
		holder string
		probe  FloatingProbe
		want   string
	}{
		{"n1", FloatingProbe{MACs: []model.MAC{n1}, Reached: true}, "ok n1 answers probes from n3"},
		{"n1", FloatingProbe{MACs: []model.MAC{n1}}, "ok"}, // its firewall drops the probes to both addresses
		{"n1", FloatingProbe{MACs: []model.MAC{n1}, HolderReached: true}, "wrong front (192.0.2.100): n3 reaches"},
		{"n1", FloatingProbe{MACs: []model.MAC{n1, other}}, "wrong front (192.0.2.100): IP conflict: another host, with MAC 06:00:"},
		{"n1", FloatingProbe{MACs: []model.MAC{n1, n2}}, "wrong front (192.0.2.100): IP conflict: both n1 and n2 answer"},
		{"n1", FloatingProbe{}, "wrong front (192.0.2.100): n1 holds it, but n3 gets no ARP"},
		{"", FloatingProbe{}, "wrong front (192.0.2.100): no node holds it"},
	} {
		c.probe.IP = netip.MustParseAddr("192.0.2.100")
		got := floatingAddresses(Facts{Floating: []Floating{{
			Name: "front", Holder: c.holder, Prober: "n3", Nodes: map[model.MAC]string{n1: "n1", n2: "n2"},
			Probes: []FloatingProbe{c.probe},
		}}})
		if len(got) != 1 || !strings.HasPrefix(string(got[0].Verdict)+" "+got[0].Found, c.want) {
			t.Errorf("got %+v, want %s", got, c.want)
		}
	}
}
