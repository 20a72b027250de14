package ingress

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// change changes a task of this node, and gives its endpoints the same states.
func (w *world) change(id model.TaskID, f func(*model.Task)) {
	t := w.set.Tasks[id]
	f(&t)
	w.set.Tasks[id] = t
	w.each(id, func(ep *model.PeerEndpoint) {
		ep.Desired, ep.State, ep.Service = t.Desired, t.Status.State, t.Service
	})
}

// hostTask adds a running task of this node with one port in host mode.
func (w *world) hostTask(id model.TaskID, service model.ServiceID, addr string, port model.PortSpec) {
	w.task(id, service, 1, map[model.NetworkID]string{"app": addr}, "app")
	w.change(id, func(t *model.Task) { t.Ports, t.Status.State = []model.PortSpec{port}, model.TaskRunning })
}

func TestHostPortLeadsToItsTaskWhileThatRuns(t *testing.T) {
	const (
		open   = "tcp dport 8080 dnat to { 10.1.0.1:80 } host"
		closed = "tcp dport 8080 reject host draining { 10.1.0.1:80 }"
		ending = "tcp dport 8080 reject host lost { 10.1.0.1:80 }"
	)
	status := func(s model.TaskStatus) func(*world) {
		return func(w *world) { w.change("old", func(t *model.Task) { t.Status = s }) }
	}
	const running = model.TaskRunning
	for name, c := range map[string]struct {
		desired model.DesiredState
		setUp   func(*world)
		want    string
	}{
		"an unhealthy task":   {model.DesireRunning, nil, closed},
		"a draining task":     {model.DesireDraining, nil, open},
		"a stopping task":     {model.DesireShutdown, nil, open},
		"a removed task":      {model.DesireRemove, nil, open},
		"it was never ready":  {model.DesireShutdown, status(model.TaskStatus{State: model.TaskStarting}), ending},
		"it was unhealthy":    {model.DesireShutdown, status(model.TaskStatus{State: running, Health: model.Unhealthy}), ending},
		"it sends last bytes": {model.DesireShutdown, status(model.TaskStatus{State: running, Cause: model.CauseLingering.Of("")}), ending},
		"it has ended":        {model.DesireShutdown, status(model.TaskStatus{State: model.TaskShutdown}), ""},
		"it may be unhealthy": {model.DesireShutdown, status(model.TaskStatus{
			State: running, Health: model.Unhealthy, Cause: model.CauseUnhealthy.Of(""),
		}), open},
		"an unhealthy container": {model.DesireRunning, func(w *world) {
			w.change("old", func(t *model.Task) { t.Service = "" })
		}, open},
		"a drain delay": {model.DesireDraining, func(w *world) {
			w.set.Services["web"] = model.Service{ID: "web", Spec: model.ServiceSpec{DrainDelay: time.Second}}
		}, closed},
		"a floating IP": {model.DesireDraining, func(w *world) {
			w.set.Cluster.Floating = []model.FloatingAddress{{Spec: model.FloatingSpec{IPs: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}}
			w.change("old", func(t *model.Task) { t.Ports[0] = published(8080, "192.0.2.9") })
		}, "daddr 192.0.2.9 " + closed},
		"its successor waits": {model.DesireShutdown, func(w *world) {
			w.hostTask("new", "web", "10.1.0.2", published(8080, ""))
			w.change("new", func(t *model.Task) { t.Desired, t.Status.State = model.DesireReady, model.TaskPreparing })
		}, open + " draining { 10.1.0.2:80 }"},
		"its successor runs": {model.DesireShutdown, func(w *world) {
			w.hostTask("new", "web", "10.1.0.2", published(8080, ""))
		}, "tcp dport 8080 dnat to { 10.1.0.2:80 } host lost { 10.1.0.1:80 }"},
		"a later service takes the port": {model.DesireRemove, func(w *world) {
			w.service("zzz", nil, model.PortSpec{Published: 8080, Target: 80})
		}, "tcp dport 8080 reject lost { 10.1.0.1:80 }"},
		"a container takes it on one address": {model.DesireRemove, func(w *world) {
			w.hostTask("new", "", "10.1.0.2", published(8080, "127.0.0.1"))
		}, "daddr 127.0.0.1 tcp dport 8080 dnat to { 10.1.0.2:80 } host"},
		"a container takes it on another address": {model.DesireRemove, func(w *world) {
			w.change("old", func(t *model.Task) { t.Ports[0] = published(8080, "127.0.0.1") })
			w.hostTask("new", "", "10.1.0.2", published(8080, "127.0.0.2"))
		}, "daddr 127.0.0.1 " + open + "; daddr 127.0.0.2 tcp dport 8080 dnat to { 10.1.0.2:80 } host"},
	} {
		w := newWorld()
		w.set.Self = w.node(1)
		w.service("web", nil)
		w.hostTask("old", "web", "10.1.0.1", published(8080, ""))
		w.change("old", func(t *model.Task) { t.Desired = c.desired })
		w.view.Endpoints["old.app"] = gossip.EndpointRow{Network: "app", Owner: w.set.Self, State: gossip.EndpointDraining}
		if c.setUp != nil {
			c.setUp(w)
		}
		if got := strings.Join(ordered.Map(ComputeMesh(w.set, w.view).Ports, Port.String), "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
