package flows

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/overlay/tally"
)

func TestApplyEgress(t *testing.T) {
	for _, c := range []struct {
		peer     string
		port     uint16
		is, want tally.Place
	}{
		{"192.0.2.7", 443, tally.Outbound, tally.Outbound}, {"192.0.2.7", 80, tally.Outbound, tally.Blocked},
		{"169.254.77.1", 443, tally.Outbound, tally.Blocked}, {"224.0.0.251", 5353, tally.Outbound, tally.Outbound},
		{"", 443, tally.Outbound, tally.Lost}, {"", 80, tally.Outbound, tally.Blocked}, {"192.0.2.7", 80, tally.Inbound, tally.Inbound},
	} {
		peer, _ := netip.ParseAddr(c.peer)
		list := []tally.Counter{{Place: c.is, Peer: peer, Port: c.port}}
		ApplyEgress(list, []string{"192.0.2.0/24:443"}, NewNames())
		if list[0].Place != c.want {
			t.Errorf("%+v: %d", c, list[0].Place)
		}
	}
}
