package ingress

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/internal/spec/changes"
)

func TestDepartures(t *testing.T) {
	var log changes.Log
	var d Departures
	for _, step := range []struct {
		seconds int64
		members []byte
		want    string
	}{
		{0, []byte{2, 3, 4}, "[]"},
		{1, []byte{2}, "[10.0.0.3 10.0.0.4]"},
		{2, []byte{2, 4}, "[10.0.0.3]"},
		{301, []byte{2, 4}, "[10.0.0.3]"},
		{312, []byte{2, 4}, "[]"},
	} {
		set := swarmnet.EmptyAssignmentSet()
		set.Cluster.AddressRest = 5 * time.Minute
		for _, driver := range []string{swarmnet.DriverOverlay, swarmnet.DriverMacvlan} {
			n := swarmnet.Network{ID: swarmnet.NetworkID(driver), VNI: 1, Spec: swarmnet.NetworkSpec{Driver: driver}}
			n.Subnets = []swarmnet.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/24")}}
			set.Networks[n.ID] = n
			for _, last := range step.members {
				ep := swarmnet.Endpoint{ID: swarmnet.EndpointID(fmt.Sprint(driver, last)), Network: n.ID, Service: "web"}
				ep.Addrs = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, last}), 24)}
				set.Endpoints[ep.ID] = swarmnet.PeerEndpoint{Endpoint: ep}
			}
		}
		d.Step(log.Next(set, gossip.View{}), time.Unix(step.seconds, 0))
		got := d.On([]swarmnet.NetworkID{swarmnet.DriverOverlay, swarmnet.DriverMacvlan})
		if fmt.Sprint(got.Addrs) != step.want || got.AtMost < 320*time.Second {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}
