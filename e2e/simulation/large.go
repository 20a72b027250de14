package simulation

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// A large cluster has a stack for each node: a network with five services of ten tasks. One stack in fifty has a port
// on the mesh, so that every node knows its network.
const (
	stackServices, stackReplicas = 5, 10
	publishedOneIn               = 50
	rackOneIn                    = 25 // nodes
	// calm is the time without a change after which a scene has ended. It is longer than all timers that its
	// events start.
	calm = 13 * time.Second
)

// scene is the result of one event in a large cluster. Its times are virtual.
type scene struct {
	took    time.Duration // from the event, or the end of the fault, until every node was as the managers say
	changes int           // of endpoints
	known   time.Duration // after which 99 of 100 of them were in the plan of every node with their network
}

// large leads a large cluster through its scenes, which build on each other.
type large struct {
	*World
	ids int
}

func (l *large) id() string {
	l.ids++
	return model.DeriveID("large", fmt.Sprint(l.ids))
}

func (l *large) network(name string) state.CreateNetwork {
	spec := model.NetworkSpec{Name: name, Driver: model.DriverOverlay}
	return state.CreateNetwork{Network: model.Network{ID: model.NetworkID(l.id()), Spec: spec}}
}

func (l *large) service(spec model.ServiceSpec) state.Command {
	return state.CreateService{Service: model.Service{ID: model.ServiceID(l.id()), Spec: spec}}
}

// settle waits for the end of all changes. It then checks the tasks, and compares the given nodes with the managers' state.
func (l *large) settle(compared []*node) scene {
	began, f := l.now, l.figures
	for f.stirred = l.now; l.now-f.stirred < calm && len(l.failures) == 0; l.run(time.Second) {
		if l.now-began > 10*time.Minute {
			l.fail("the cluster does not come to rest")
		}
	}
	for _, n := range compared {
		if why := n.differs(l.truth()); n.on && why != "" {
			l.fail("%s: %s", n.name, why)
		}
	}
	for v := range l.truth().Services() {
		want, running := int(v.Spec.Replicas), 0
		if v.Spec.Mode == model.Global {
			want = len(filter(l.nodes, func(n *node) bool { return n.on }))
		}
		for t := range l.truth().TasksByService(v.ID) {
			current := t.Wanted() && t.Spec.ForceUpdate == v.Spec.Task.ForceUpdate
			if current && t.Status.State == model.TaskRunning && l.byID[t.Node].on {
				running++
			}
		}
		if running != want {
			l.fail("%s runs %d of %d tasks", v.Spec.Name, running, want)
		}
	}
	s := scene{took: f.stirred + kernelLast - began}
	s.changes, s.known = f.takeSpread()
	return s
}

// sample returns the watched nodes and a few others. Comparing all takes as long as a scene.
func (l *large) sample() []*node { return slices.Concat(l.watched(), some(l.World, l.nodes)) }

// gather forms the cluster, in which all workers start at once.
func (l *large) gather() scene {
	l.form()
	s := l.settle(l.sample())
	for n := range l.truth().Nodes() {
		if n.Status.State != model.NodeReady || len(n.Ingress) == 0 {
			l.fail("%s is %s, and has the addresses %v on the mesh", n.Name(), n.Status.State, n.Ingress)
		}
	}
	return s
}

// fill creates all stacks at once.
func (l *large) fill() scene {
	var cmds []state.Command
	for i := range l.nodes {
		network := l.network(fmt.Sprint("stack", i))
		cmds = append(cmds, network)
		for j := range stackServices {
			spec := serviceOn(network.Network.ID, fmt.Sprintf("stack%d_%d", i, j))
			spec.Replicas = stackReplicas
			if i%publishedOneIn == 0 && j == 0 {
				spec.Ports = []model.PortSpec{{Target: 80}}
			}
			cmds = append(cmds, l.service(spec))
		}
	}
	l.propose(cmds...)
	return l.settle(l.sample())
}

func serviceOn(n model.NetworkID, name string) model.ServiceSpec {
	return model.ServiceSpec{
		Name: name, Task: model.TaskSpec{Command: []string{"x"}},
		Networks: []model.NetworkAttachment{{Network: n}},
	}
}

// global creates a service with a task on every node, all on one network.
func (l *large) global() scene {
	network := l.network("all")
	network.Network.Spec.IPAM = []model.IPAMConfig{{Subnet: netip.MustParsePrefix("172.16.0.0/19")}}
	spec := serviceOn(network.Network.ID, "global")
	spec.Mode = model.Global
	spec.Update = model.UpdateConfig{Parallelism: uint32(len(l.nodes) / 4), Monitor: time.Second}
	l.propose(network, l.service(spec))
	return l.settle(l.sample())
}

// update replaces the tasks of the global service in four waves, and those of some other services one at a time.
func (l *large) update() scene {
	names := []string{"global"}
	for i := range 1 + len(l.nodes)/100 {
		names = append(names, fmt.Sprintf("stack%d_0", i))
	}
	for _, name := range names {
		v, _ := l.truth().ServiceByName(name)
		v.Spec.Task.ForceUpdate++
		v.Spec.Update.Parallelism, v.Spec.Update.Monitor = max(1, v.Spec.Update.Parallelism), time.Second
		l.propose(state.UpdateService{ID: v.ID, Spec: v.Spec})
	}
	return l.settle(l.sample())
}

func (l *large) rack() []*node { return l.nodes[len(l.nodes)-max(2, len(l.nodes)/rackOneIn):] }

func (l *large) loseRack() scene {
	l.noteDisruption()
	l.together(l.rack(), (*node).powerOff)
	return l.settle(l.sample())
}

func (l *large) returnRack() scene {
	l.together(l.rack(), (*node).powerOn)
	return l.settle(append(l.sample(), l.rack()...))
}

// newLeader ends the leader's daemon and all sessions, so that all nodes come to the other two managers at once.
func (l *large) newLeader() scene {
	old := l.leader()
	old.stop()
	for _, n := range l.managers() {
		l.hangUp(n.daemon)
	}
	l.addFault(nil, 3*time.Second, old.start)
	before := l.truth().Revision()
	s := l.settle(l.sample())
	for t := range l.truth().Tasks() {
		if t.Meta.Updated > before {
			l.fail("the change of the leader has touched %s", t)
		}
	}
	return s
}

// halves cuts the cluster in two for 20 s. Meanwhile the half with two managers scales some services.
func (l *large) halves() scene {
	even := filter(l.nodes, func(n *node) bool { return n.at%2 == 0 })
	odd := filter(l.nodes, func(n *node) bool { return n.at%2 == 1 })
	l.cutFor(nil, 20*time.Second, even, odd)
	l.run(10 * time.Second)
	for i := 0; i < len(l.nodes); i += 10 {
		v, _ := l.truth().ServiceByName(fmt.Sprintf("stack%d_0", i))
		v.Spec.Replicas *= 2
		l.propose(state.UpdateService{ID: v.ID, Spec: v.Spec})
	}
	l.runUntil(10*time.Second, func() bool { return l.calmFor() > 0 })
	s := l.settle(l.nodes)
	if err := errors.Join(l.checkTasks(), l.truth().Check()); err != nil {
		l.fail("%v", err)
	}
	return s
}

// idle returns the bytes a second that a node sends for the gossip's tables while nothing changes. It fails if the
// managers or the sessions have anything to do.
func (l *large) idle() float64 {
	const span = 30 * time.Second
	f := l.figures
	began := l.now
	l.run(tables.KeepEndedFor + lookAgainEvery) // the rows of ended tasks expire
	f.counting, f.bytes = true, 0
	l.run(span)
	f.counting = false
	if f.stirred > began {
		l.fail("an idle cluster has changed")
	}
	return float64(f.bytes) / span.Seconds() / float64(len(l.nodes))
}
