package ingress

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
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
		set := model.EmptyAssignmentSet()
		set.Cluster.AddressRest = 5 * time.Minute
		for _, driver := range []string{model.DriverOverlay, model.DriverMacvlan} {
			n := model.Network{ID: model.NetworkID(driver), VNI: 1, Spec: model.NetworkSpec{Driver: driver}}
			n.Subnets = []model.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/24")}}
			set.Networks[n.ID] = n
			for _, last := range step.members {
				ep := model.Endpoint{ID: model.EndpointID(fmt.Sprint(driver, last)), Network: n.ID, Service: "web"}
				ep.Addrs = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, last}), 24)}
				set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep}
			}
		}
		d.Step(log.Next(set, gossip.View{}), time.Unix(step.seconds, 0))
		got := d.On([]model.NetworkID{model.DriverOverlay, model.DriverMacvlan})
		if fmt.Sprint(got.Addrs) != step.want || got.AtMost < 320*time.Second {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}
