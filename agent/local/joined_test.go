package local

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// The default route of a sandbox is that of the service that it has joined, regardless of the names and priorities of
// its networks.
func TestJoinedNetworkCarriesTheRoute(t *testing.T) {
	networks := map[model.NetworkID]model.Network{}
	var eps []model.Endpoint
	for _, name := range []string{"a", "b", "c"} {
		id := model.NetworkID(name)
		networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: name}}
		eps = append(eps, model.Endpoint{Network: id})
	}
	atts := []model.NetworkAttachment{{Network: "a", EndpointSettings: model.EndpointSettings{GatewayPriority: 9}}, {Network: "b"}, {Network: "c"}}
	route := func() (out model.NetworkID) {
		for _, ep := range Routed(eps, atts, model.RouteNeeds{}, func(id model.NetworkID) model.Network { return networks[id] }) {
			if ep.DefaultRoute {
				out += ep.Network
			}
		}
		return out
	}
	if got := route(); got != "a" {
		t.Errorf("it is %q, a has the highest priority", got)
	}
	eps[2].Service = "ext"
	if got := route(); got != "c" {
		t.Errorf("it is %q, c is the service's", got)
	}
	eps[1].Service = "ext"
	if got := route(); got != "b" {
		t.Errorf("it is %q, b is the service's first", got)
	}
}

// A draining sandbox keeps running without new connections. At its next run it gets them again.
func TestDrainLastsOneRun(t *testing.T) {
	w := newWorld(t)
	sb, err := w.create("box", model.SandboxSpec{})
	if err != nil {
		t.Fatal(err)
	}
	start := func() {
		t.Helper()
		s, now, err := w.Start("box", w.env)
		if err != nil {
			t.Fatal(err)
		}
		w.State = s.Report(sb.ID, now.Run, model.TaskStatus{State: model.TaskRunning}, t0)
	}
	desired := func() model.DesiredState { return w.Fragment(t0).Tasks[sb.ID].Desired }
	w.State = w.Drain(sb.ID)
	if w.Sandboxes[sb.ID].Draining {
		t.Error("one that does not run drains")
	}
	start()
	w.State = w.Drain(sb.ID)
	if desired() != model.DesireDraining {
		t.Errorf("it is to be %s", desired())
	}
	if s, errs := w.StartWithDaemon(w.env); len(errs) > 0 || s.Fragment(t0).Tasks[sb.ID].Desired != model.DesireShutdown {
		t.Errorf("whose daemon ended before it stopped it runs on: %v", errs)
	}
	s, now, err := w.Stop("box", "", -1)
	if err != nil {
		t.Fatal(err)
	}
	w.State = s
	if desired() != model.DesireShutdown {
		t.Errorf("stopped, it is to be %s", desired())
	}
	w.State = w.Report(sb.ID, now.Run, model.TaskStatus{State: model.TaskShutdown}, t0)
	start()
	if desired() != model.DesireRunning {
		t.Errorf("started again, it is to be %s", desired())
	}
}
