package planner

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// large is a cluster without the checks that take time in proportion to its size.
type large struct {
	t        testing.TB
	s        *state.State
	now      time.Time
	entries  uint64
	follower Follower
	reported state.Mark // the agents have acted on the writes up to it
}

// newLarge returns a settled cluster in which each service has its own network.
func newLarge(t testing.TB, nodes, services int, replicas uint32) *large {
	l := &large{t: t, s: state.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	spec := model.DefaultClusterSpec()
	spec.MemoryBudget = 1 << 40
	l.apply(state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.DeriveID("c")), Spec: spec}},
		state.RaiseLevel{Level: version.FeatureLevel})
	l.network("ingress", model.NetworkSpec{Ingress: true, IPAM: subnet("172.16.0.0/16")})
	for i := range nodes {
		id := nodeID(fmt.Sprint(i))
		l.apply(state.CreateNode{Node: model.Node{ID: id}}, l.open(id, i))
	}
	for i := range services {
		l.add(fmt.Sprint("s", i), func(s *model.ServiceSpec) { s.Replicas = replicas })
	}
	l.settle()
	return l
}

func subnet(p string) []model.IPAMConfig {
	return []model.IPAMConfig{{Subnet: netip.MustParsePrefix(p)}}
}

func (l *large) open(id model.NodeID, i int) state.Command {
	return state.OpenSession{Node: id, Manager: id, NewEpoch: true, Description: model.NodeDescription{
		Hostname: fmt.Sprint("n", i), FeatureLevel: version.FeatureLevel,
		VTEP: netip.AddrFrom4([4]byte{192, 168, byte(i >> 8), byte(i)}),
	}}
}

func (l *large) network(name string, spec model.NetworkSpec) model.NetworkID {
	spec.Name, spec.Driver = name, model.DriverOverlay
	id := model.NetworkID(model.DeriveID("network", name))
	l.apply(state.CreateNetwork{Network: model.Network{ID: id, Spec: spec}})
	return id
}

// add creates a service with one task on its own network, unless change says otherwise.
func (l *large) add(name string, change func(*model.ServiceSpec)) model.Service {
	v := model.Service{ID: model.ServiceID(model.DeriveID("service", name))}
	v.Spec = model.ServiceSpec{Name: name, Replicas: 1, Task: model.TaskSpec{Command: []string{"x"}}}
	if change != nil {
		change(&v.Spec)
	}
	if v.Spec.Networks == nil {
		v.Spec.Networks = []model.NetworkAttachment{{Network: l.network(name, model.NetworkSpec{})}}
	}
	l.apply(state.CreateService{Service: v})
	return v
}

func (l *large) apply(cmds ...state.Command) {
	for batch := range slices.Chunk(cmds, 100) {
		var id [16]byte
		l.entries++
		binary.BigEndian.PutUint64(id[:], l.entries)
		s, results, _, err := state.ApplyBatch(l.s, state.Batch{At: l.now, Commands: batch}, id)
		for _, r := range results {
			if err != nil || r.Err != nil {
				l.t.Fatal(err, r.Err)
			}
		}
		l.s = s
	}
}

func (l *large) plan() bool {
	cmds := l.follower.Run(l.s, l.now, time.Time{}).Commands
	l.apply(cmds...)
	return len(cmds) > 0
}

// report lets the agents start and stop the tasks that were written lately.
func (l *large) report() bool {
	refs, ok := l.s.Since(l.reported)
	l.reported = l.s.Mark()
	if !ok {
		for t := range l.s.Tasks() {
			refs = append(refs, state.Ref{Kind: state.KindTask, ID: string(t.ID)})
		}
	}
	var cmds []state.Command
	for _, r := range refs {
		t := l.s.Shared().Task(model.TaskID(r.ID))
		if t == nil || t.Status.State < model.TaskAssigned || t.Desired == model.DesireReady {
			continue
		}
		status := model.TaskStatus{State: model.TaskRunning}
		if t.Desired >= model.DesireShutdown {
			status.State = model.TaskShutdown
		}
		if status.State > t.Status.State {
			cmds = append(cmds, state.UpdateTaskStatus{Task: t.ID, Node: t.Node, Status: status})
		}
	}
	l.apply(cmds...)
	return len(cmds) > 0
}

func (l *large) settle() {
	for planned, reported := true, true; planned || reported; {
		planned, reported = l.plan(), l.report()
	}
}

// acknowledge lets each node acknowledge in an entry of its own, and plans after each.
func (l *large) acknowledge() {
	revision := l.s.Revision()
	for n := range l.s.Shared().Nodes() {
		l.apply(state.Acknowledge{Node: n.ID, Epoch: n.Epoch, Revision: revision})
		l.plan()
	}
}

// BenchmarkLarge plans and applies changes of a cluster with 1,000 nodes, 5,000 services and 50,000 tasks.
func BenchmarkLarge(b *testing.B) {
	var formed *large
	b.Run("forming", func(b *testing.B) {
		for b.Loop() {
			formed = newLarge(b, 1000, 5000, 10)
		}
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "MiB")
	})
	if formed == nil {
		formed = newLarge(b, 1000, 5000, 10)
	}
	id := formed.network("wide", model.NetworkSpec{IPAM: subnet("172.17.0.0/16")})
	wide := []model.NetworkAttachment{{Network: id}}
	global := func(s *model.ServiceSpec) {
		s.Mode, s.Replicas, s.Networks, s.Update.Parallelism = model.Global, 0, wide, 1
	}
	// each measures change on a copy of the cluster, with which prepare has been done.
	each := func(name string, prepare, change func(*large)) {
		b.Run(name, func(b *testing.B) {
			start := &large{t: b, s: formed.s, now: formed.now, entries: formed.entries, reported: formed.reported}
			prepare(start)
			start.settle()
			for b.Loop() {
				b.StopTimer()
				l := *start
				l.follower = Follower{}
				l.plan()
				b.StartTimer()
				change(&l)
			}
		})
	}
	nothing := func(*large) {}
	one := func(l *large) {
		l.add("one", func(s *model.ServiceSpec) { s.Ports = []model.PortSpec{{Target: 80}} })
		l.settle()
	}
	each("from nothing", nothing, func(l *large) { Run(l.s, l.now, time.Time{}) })
	each("one service", nothing, one)
	each("one service beside 10000 tasks that fit nowhere", func(l *large) {
		l.add("stuck", func(s *model.ServiceSpec) {
			s.Replicas, s.Networks, s.Task.Resources.Reservations.NanoCPUs = 10_000, wide, 1e9
		})
	}, one)
	each("a global service", nothing, func(l *large) {
		l.add("global", global)
		l.settle()
	})
	each("a step of its update with 1000 acknowledgements", func(l *large) {
		v := l.add("global", global)
		l.settle()
		v.Spec.Task.Command = []string{"y"}
		l.apply(state.UpdateService{ID: v.ID, Spec: v.Spec})
	}, func(l *large) {
		l.acknowledge()
		l.settle()
	})
	each("40 nodes go down", nothing, func(l *large) {
		for i := range 40 {
			n, _ := l.s.Node(nodeID(fmt.Sprint(i)))
			l.apply(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.ID})
			l.plan()
		}
		l.now = l.now.Add(time.Minute)
		l.settle()
	})
}
