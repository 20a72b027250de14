package changes_test

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var local = desired.Local{UnderlayMTU: 1500}

// follower has the users of a Log.
type follower struct {
	log     changes.Log
	planner desired.Planner
	book    records.Book
}

func (f *follower) follow(w *world) (desired.NodeState, *records.Records) {
	step := f.log.Next(w.set, w.view)
	return f.planner.Compute(step, local), f.book.Compute(step)
}

// TestPartsGiveTheSameAsTheWhole checks the results that follow changes against those that are computed from nothing.
func TestPartsGiveTheSameAsTheWhole(t *testing.T) {
	testenv.Heavy(t)
	for _, seed := range seeds.Take(t, max(60, testenv.Sequences(1000))) {
		w := newWorld(seed, someNodes)
		for i := range someTasks {
			w.changeNetwork(i % someNetworks)
			w.changeService(i % someServices)
			w.changeTask(i)
		}
		var f follower
		for step := range 30 {
			w = w.next()
			for range usually(w, 1, 2, 3) {
				w.change()
			}
			state, names := f.follow(w)
			if want := desired.Compute(w.set, w.view, local); !reflect.DeepEqual(plain(state), plain(want)) {
				t.Fatalf("seed %d, step %d: %s", seed, step, firstDifference(lines(state), lines(want)))
			}
			if got, want := shown(names), shown(records.Compute(w.set, w.view)); got != want {
				t.Fatalf("seed %d, step %d: %s", seed, step, firstDifference(got, want))
			}
			if wrong := names.Differences(records.Compute(w.set, w.view)); wrong != nil {
				t.Fatalf("seed %d, step %d: a node would report %q", seed, step, wrong)
			}
		}
	}
}

// Such a task is usable by itself, but not beside a better one. So it cannot stand for the other tasks.
func TestPartsLeaveOutLastChoices(t *testing.T) {
	const nodes = 50
	for name, demote := range map[string]func(*model.PeerEndpoint, *gossip.EndpointRow){
		"unhealthy":         func(_ *model.PeerEndpoint, row *gossip.EndpointRow) { row.State = gossip.EndpointUnhealthy },
		"without a sidecar": func(ep *model.PeerEndpoint, _ *gossip.EndpointRow) { ep.LacksSidecar = true },
		"given up":          func(ep *model.PeerEndpoint, _ *gossip.EndpointRow) { ep.GivenUp = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := crowd(nodes)
			var f follower
			// The first round gives each task a row, and the second demotes all but one.
			for i := range 2*nodes - 1 {
				w = w.next()
				ep := w.set.Endpoints[endpoint(i%nodes, 0, "", "").ID]
				row := gossip.EndpointRow{Owner: ep.Node, State: gossip.EndpointReady}
				if i >= nodes {
					demote(&ep, &row)
				}
				w.set.Endpoints[ep.ID], w.view.Endpoints[ep.ID] = ep, row
				f.mustAgree(t, w)
			}
		})
	}
}

// A task without a row does not replace a given-up one, so it cannot stand for those that do.
func TestPartsKeepGivenUpTasksOut(t *testing.T) {
	w := crowd(50)
	clear(w.view.Endpoints)
	var f follower
	for i := 1; i < 20; i++ { // task 0 is on this node, and so in every part
		w = w.next()
		ep := w.set.Endpoints[endpoint(i, 0, "", "").ID]
		ep.GivenUp = i > 1
		w.set.Endpoints[ep.ID], w.view.Endpoints[ep.ID] = ep, gossip.EndpointRow{Owner: ep.Node, State: gossip.EndpointReady}
		f.mustAgree(t, w)
	}
}

// One preferred task displaces all others, even those that have not changed.
func TestPartsFollowPreferredTasks(t *testing.T) {
	w := crowd(50)
	var f follower
	f.mustAgree(t, w)
	change := func(task int, preferred bool, state gossip.EndpointState) {
		t.Helper()
		w = w.next()
		ep := w.set.Endpoints[endpoint(task, 0, "", "").ID]
		ep.Preferred, ep.PreferredByPorts = preferred, preferred
		w.set.Endpoints[ep.ID], w.view.Endpoints[ep.ID] = ep, gossip.EndpointRow{Owner: ep.Node, State: state}
		f.mustAgree(t, w)
	}
	change(7, true, gossip.EndpointReady)
	change(8, false, gossip.EndpointUnhealthy)
	change(8, false, gossip.EndpointReady)
	change(7, true, gossip.EndpointDraining)
}

// mustAgree takes a step, and compares its results with those that are computed from nothing.
func (f *follower) mustAgree(t *testing.T, w *world) {
	t.Helper()
	state, names := f.follow(w)
	if want := desired.Compute(w.set, w.view, local); !reflect.DeepEqual(plain(state), plain(want)) {
		t.Fatal(firstDifference(lines(state), lines(want)))
	}
	if got, want := shown(names), shown(records.Compute(w.set, w.view)); got != want {
		t.Fatal(firstDifference(got, want))
	}
}

// plain returns a state in which empty lists are nil.
func plain(s desired.NodeState) desired.NodeState {
	if len(s.Tasks) == 0 {
		s.Tasks = nil
	}
	return s
}

func lines(s desired.NodeState) string {
	return strings.ReplaceAll(fmt.Sprintf("%+v", s), "} {", "}\n{")
}

func firstDifference(got, want string) string {
	a, b := strings.Split(got+"\nthe end", "\n"), strings.Split(want+"\nthe end", "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("got\n%s\nwant\n%s", a[i], b[i])
		}
	}
	return "they differ in a filter, or in an empty list"
}

func shown(r *records.Records) string {
	out := r.String()
	for n := range someNetworks {
		for _, name := range []string{"s0", "s1", "s2", "cache"} {
			for _, prefix := range []string{"_80._tcp.", "_81._tcp.", "_80._tcp.tasks."} {
				if servers, ok := r.Services(records.Client{Networks: []model.NetworkID{networkID(n)}}, prefix+name); ok {
					out += fmt.Sprintln(n, prefix+name, servers)
				}
			}
		}
	}
	return out
}

// crowd returns a world with a global service on all nodes but the last, and twice as many tasks in services of ten. 49
// of these are on this node. Each service has a published port.
func crowd(nodes int) *world {
	w := newWorld(0, nodes)
	for i := range 3*nodes - 1 {
		s, net, node := 0, 0, i
		if k := i - (nodes - 1); k >= 0 {
			s, net, node = 1+k/10, 1+k/10%20, 1+k%(nodes-1)
			if k%(nodes/25) == 1 {
				node = 0
			}
		}
		w.set.Networks[networkID(net)], w.set.Services[serviceID(s)] = network(net), service(s, net)
		ep := endpoint(i, net, serviceID(s), nodeID(node))
		w.add(ep)
		w.view.Endpoints[ep.ID] = gossip.EndpointRow{Owner: ep.Node, State: gossip.EndpointReady}
	}
	return w
}

// smallChanges are changes of a crowd.
var smallChanges = []struct {
	name   string
	change func(w *world)
}{
	{"a global service gets a task", func(w *world) { w.add(endpoint(40000, 0, "s0", nodeID(len(w.set.Nodes)-1))) }},
	{"a task drains", func(w *world) {
		w.view.Endpoints["t7.0"] = gossip.EndpointRow{Owner: "n7", State: gossip.EndpointDraining}
	}},
	{"a node is dead", func(w *world) { w.view.Nodes["n7"] = gossip.Dead }},
	{"a node is down", func(w *world) {
		n := w.set.Nodes["n7"]
		n.Status.State = model.NodeDown
		w.set.Nodes["n7"] = n
	}},
	{"a service comes with its network", func(w *world) {
		s := service(9999, 99)
		s.Ports = nil // a port that becomes free is no small change
		w.set.Networks[networkID(99)], w.set.Services[s.ID] = network(99), s
		w.add(endpoint(40000, 99, s.ID, "n0"))
	}},
}

// backAndForth returns a function that takes a follower one step, to the changed world or back.
func backAndForth(w *world, change func(*world)) func() {
	var f follower
	f.follow(w)
	other := w.next()
	change(other)
	share(&other.set.Nodes, w.set.Nodes)
	share(&other.set.Services, w.set.Services)
	share(&other.set.Endpoints, w.set.Endpoints)
	if reflect.DeepEqual(other.view, w.view) {
		other.view = w.view
	}
	return func() {
		w, other = other, w
		f.follow(w)
	}
}

// share makes equal maps the same, as in a session's sets.
func share[M any](m *M, with M) {
	if reflect.DeepEqual(*m, with) {
		*m = with
	}
}

func TestAStepAllocatesLittleMoreInALargerCluster(t *testing.T) {
	small, large := crowd(100), crowd(800)
	for _, c := range smallChanges {
		a := testing.AllocsPerRun(4, backAndForth(small, c.change))
		if b := testing.AllocsPerRun(4, backAndForth(large, c.change)); b > 1.5*a {
			t.Errorf("%s: %v allocations among 100 nodes, %v among 800", c.name, a, b)
		}
	}
}

// BenchmarkStep measures the desired state and the names of a node among 1,000, with 50 tasks and 3,000 endpoints.
func BenchmarkStep(b *testing.B) {
	w := crowd(1000)
	run := func(name string, step func()) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				step()
			}
		})
	}
	run("from nothing", func() { new(follower).follow(w) })
	b.Run("memory", func(b *testing.B) {
		heap := func() float64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return float64(m.HeapAlloc)
		}
		before, f := heap(), new(follower)
		f.follow(w)
		b.ReportMetric((heap()-before)/1024, "KiB")
		runtime.KeepAlive(f)
	})
	for _, c := range smallChanges {
		run(c.name, backAndForth(w, c.change))
	}
}
