package ingress

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/gossip"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// change changes a task of this node, and gives its endpoints the same states.
func (w *world) change(id swarmnet.TaskID, f func(*swarmnet.Task)) {
	t := w.set.Tasks[id]
	f(&t)
	w.set.Tasks[id] = t
	w.each(id, func(ep *swarmnet.PeerEndpoint) {
		ep.Desired, ep.State, ep.Service = t.Desired, t.Status.State, t.Service
	})
}

// hostTask adds a running task of this node with one port in host mode.
func (w *world) hostTask(id swarmnet.TaskID, service swarmnet.ServiceID, addr string, port swarmnet.PortSpec) {
	w.task(id, service, 1, map[swarmnet.NetworkID]string{"app": addr}, "app")
	w.change(id, func(t *swarmnet.Task) { t.Ports, t.Status.State = []swarmnet.PortSpec{port}, swarmnet.TaskRunning })
}

func TestHostPortLeadsToItsTaskWhileThatRuns(t *testing.T) {
	const (
		open   = "tcp dport 8080 dnat to { 10.1.0.1:80 } host"
		closed = "tcp dport 8080 reject host draining { 10.1.0.1:80 }"
		ending = "tcp dport 8080 reject host lost { 10.1.0.1:80 }"
	)
	status := func(s swarmnet.TaskStatus) func(*world) {
		return func(w *world) { w.change("old", func(t *swarmnet.Task) { t.Status = s }) }
	}
	const running = swarmnet.TaskRunning
	for name, c := range map[string]struct {
		desired swarmnet.DesiredState
		setUp   func(*world)
		want    string
	}{
		"an unhealthy task":   {swarmnet.DesireRunning, nil, closed},
		"a draining task":     {swarmnet.DesireDraining, nil, open},
		"a stopping task":     {swarmnet.DesireShutdown, nil, open},
		"a removed task":      {swarmnet.DesireRemove, nil, open},
		"it was never ready":  {swarmnet.DesireShutdown, status(swarmnet.TaskStatus{State: swarmnet.TaskStarting}), ending},
		"it was unhealthy":    {swarmnet.DesireShutdown, status(swarmnet.TaskStatus{State: running, Health: swarmnet.Unhealthy}), ending},
		"it sends last bytes": {swarmnet.DesireShutdown, status(swarmnet.TaskStatus{State: running, Cause: swarmnet.CauseLingering.Of("")}), ending},
		"it has ended":        {swarmnet.DesireShutdown, status(swarmnet.TaskStatus{State: swarmnet.TaskShutdown}), ""},
		"it may be unhealthy": {swarmnet.DesireShutdown, status(swarmnet.TaskStatus{
			State: running, Health: swarmnet.Unhealthy, Cause: swarmnet.CauseUnhealthy.Of(""),
		}), open},
		"an unhealthy container": {swarmnet.DesireRunning, func(w *world) {
			w.change("old", func(t *swarmnet.Task) { t.Service = "" })
		}, open},
		"a drain delay": {swarmnet.DesireDraining, func(w *world) {
			w.set.Services["web"] = swarmnet.Service{ID: "web", Spec: swarmnet.ServiceSpec{DrainDelay: time.Second}}
		}, closed},
		"a floating IP": {swarmnet.DesireDraining, func(w *world) {
			w.set.Cluster.Floating = []swarmnet.FloatingAddress{{Spec: swarmnet.FloatingSpec{IPs: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}}}
			w.change("old", func(t *swarmnet.Task) { t.Ports[0] = published(8080, "192.0.2.9") })
		}, "daddr 192.0.2.9 " + closed},
		"its successor waits": {swarmnet.DesireShutdown, func(w *world) {
			w.hostTask("new", "web", "10.1.0.2", published(8080, ""))
			w.change("new", func(t *swarmnet.Task) { t.Desired, t.Status.State = swarmnet.DesireReady, swarmnet.TaskPreparing })
		}, open + " draining { 10.1.0.2:80 }"},
		"its successor runs": {swarmnet.DesireShutdown, func(w *world) {
			w.hostTask("new", "web", "10.1.0.2", published(8080, ""))
		}, "tcp dport 8080 dnat to { 10.1.0.2:80 } host lost { 10.1.0.1:80 }"},
		"a later service takes the port": {swarmnet.DesireRemove, func(w *world) {
			w.service("zzz", nil, swarmnet.PortSpec{Published: 8080, Target: 80})
		}, "tcp dport 8080 reject lost { 10.1.0.1:80 }"},
		"a container takes it on one address": {swarmnet.DesireRemove, func(w *world) {
			w.hostTask("new", "", "10.1.0.2", published(8080, "127.0.0.1"))
		}, "daddr 127.0.0.1 tcp dport 8080 dnat to { 10.1.0.2:80 } host"},
		"a container takes it on another address": {swarmnet.DesireRemove, func(w *world) {
			w.change("old", func(t *swarmnet.Task) { t.Ports[0] = published(8080, "127.0.0.1") })
			w.hostTask("new", "", "10.1.0.2", published(8080, "127.0.0.2"))
		}, "daddr 127.0.0.1 " + open + "; daddr 127.0.0.2 tcp dport 8080 dnat to { 10.1.0.2:80 } host"},
	} {
		w := newWorld()
		w.set.Self = w.node(1)
		w.service("web", nil)
		w.hostTask("old", "web", "10.1.0.1", published(8080, ""))
		w.change("old", func(t *swarmnet.Task) { t.Desired = c.desired })
		w.view.Endpoints["old.app"] = gossip.EndpointRow{Network: "app", Owner: w.set.Self, State: gossip.EndpointDraining}
		if c.setUp != nil {
			c.setUp(w)
		}
		if got := strings.Join(ordered.Map(ComputeMesh(w.set, w.view).Ports, Port.String), "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
