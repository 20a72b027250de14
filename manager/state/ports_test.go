package state

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

// requestedBySearch is the rule by which earlier releases apply the log.
func requestedBySearch(ports []model.PortSpec, p model.PortSpec, ignoresAddress bool) bool {
	chosen := false
	for _, q := range ports {
		if q.Published == p.Published && q.Protocol == p.Protocol && (ignoresAddress || q.Clashes(p)) {
			return q == p
		}
		if q.Published == 0 && p.Published >= model.FirstDynamicPort && p.Published <= model.LastDynamicPort {
			q.Published = p.Published
			chosen = chosen || q == p
		}
	}
	return chosen
}

func TestRequestedPortsAreThoseOfEarlierReleases(t *testing.T) {
	addrs := []netip.Addr{{}, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
	port := rapid.Custom(func(t *rapid.T) model.PortSpec {
		return model.PortSpec{
			Protocol:  model.Protocol(rapid.IntRange(0, 1).Draw(t, "protocol")),
			Target:    rapid.Uint16Range(1, 2).Draw(t, "target"),
			Published: rapid.SampledFrom([]uint16{0, 80, model.FirstDynamicPort}).Draw(t, "published"),
			HostIP:    rapid.SampledFrom(addrs).Draw(t, "address"),
		}
	})
	x := newTx(populated(t), Meta{})
	rapid.Check(t, func(t *rapid.T) {
		ports := rapid.SliceOf(port).Draw(t, "ports")
		requested := x.requestedPorts(model.ServiceSpec{Ports: ports})
		requested.ignoresAddress = rapid.Bool().Draw(t, "old level")
		for _, p := range rapid.SliceOfN(port, 20, 20).Draw(t, "allocated") {
			want := requestedBySearch(ports, p, requested.ignoresAddress)
			if p.Published != 0 && requested.has(p) != want {
				t.Fatalf("port %s is requested: expected %t", p, want)
			}
		}
	})
}

func TestShiftedRangeHoldsItsNewPortsOnly(t *testing.T) {
	d := NewDraft(populated(t), epoch)
	v := model.Service{ID: id[model.ServiceID]("range"), Spec: model.DefaultServiceSpec()}
	v.Spec.Name, v.Spec.Task.Command = "range", []string{"true"}
	hundredFrom := func(first uint16) (ports []model.PortSpec) {
		for n := first; n < first+100; n++ {
			ports = append(ports, model.PortSpec{Target: n, Published: n, Mode: model.PublishHost})
		}
		return ports
	}
	do := func(c Command) {
		if r := d.Do(c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	v.Spec.Ports = hundredFrom(1000)
	do(CreateService{Service: v})
	do(AllocateService{ID: v.ID, Version: 1, Ports: v.Spec.Ports})
	v.Spec.Ports = hundredFrom(1050)
	do(UpdateService{ID: v.ID, Spec: v.Spec})
	for n := uint16(999); n <= 1150; n++ {
		if _, held := d.View().PortHolder(model.TCP, n); held != (n >= 1050 && n < 1150) {
			t.Errorf("port %d is held: %t", n, held)
		}
	}
}
