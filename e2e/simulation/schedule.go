package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// healWithin is the time after a heal within which every node must have applied the managers' state.
const healWithin = 5 * time.Second

// Run simulates a cluster with the schedule of a seed. It returns the failures and a trace of all actions.
func Run(seed uint64) (failures, trace []string) {
	w := New(seed, 4).withTables()
	w.loss = 0.2 * w.rnd.Float64()
	s := &schedule{World: w}
	w.run(4 * time.Second)
	s.user(s.network("app"), s.network("back"))
	w.run(time.Second)
	for i := range 2 + w.rnd.IntN(3) {
		s.user(s.create("s" + strconv.Itoa(i)))
	}
	w.run(8 * time.Second)
	if l := w.Differing(); len(l) > 0 {
		w.fail("before anything happened: %v", l)
	}
	s.cuts()
	healed := w.now
	w.follow()
	w.run(healed + healWithin - w.now)
	if l := w.Behind(); len(l) > 0 {
		w.fail("%v after the heal these nodes do not know what the managers do: %v", healWithin, l)
	}
	w.rest() // updates of services may still be in progress
	w.awaitLateStarts()
	if l := w.Differing(); len(l) > 0 {
		w.fail("after the heal, and %v after the managers' last word: %v", time.Second, l)
	}
	w.run(20 * time.Second)
	w.quiet()
	return w.failures, w.trace
}

// awaitLateStarts gives a node that has booted after the heal the time to join the gossip. Until then, the others rightly
// take its tasks for lost.
func (w *World) awaitLateStarts() {
	const joinedAfter = rejoinLast + time.Second
	isJoining := func(n *node) bool { return n.daemon != nil && w.now-n.daemon.since < joinedAfter }
	for slices.ContainsFunc(w.nodes, isJoining) {
		w.run(lookEvery)
		w.rest()
	}
}

// quiet checks the conditions that must hold after all changes have ended.
func (w *World) quiet() {
	if l := w.Differing(); len(l) > 0 {
		w.fail("when all is quiet: %v", l)
	}
	w.tasksRunWhereTheyShould()
}

func (w *World) tasksRunWhereTheyShould() {
	if err := w.group.truth().Check(); err != nil {
		w.fail("the managers' state: %v", err)
	}
	for t := range w.group.truth().Tasks() {
		if t.Desired == model.DesireRunning && t.Status.State < model.TaskRunning && t.Node != "" && w.byID[t.Node].on {
			w.fail("when all is quiet: %s on %s does not come to run", t, w.byID[t.Node].name)
		}
	}
	for _, n := range w.nodes {
		for _, id := range sorted(n.loads) {
			t, ok := w.group.truth().Task(id)
			if n.on && n.loads[id].status.Phase < executor.Ended && (!ok || t.Node != n.id || t.Status.State != model.TaskRunning) {
				w.fail("when all is quiet: %s runs on %s, and the managers know of %s", id, n.name, t)
			}
		}
	}
}

// schedule is the random sequence of actions of one seed.
type schedule struct {
	*World
	drawsSidecars bool
	drawsDevices  bool            // see RunWithDevices
	drawsRestores bool            // see RunWithRestores
	lan           model.NetworkID // see RunOnLAN
	addresses     int             // chosen so far
	changes       int
}

// cuts runs random actions while nodes are partitioned, and then heals everything.
func (s *schedule) cuts() {
	end := s.now + 10*time.Second + s.between(0, 35*time.Second)
	for range 1 + s.rnd.IntN(3) {
		s.after(s.between(0, end-s.now), s.cut)
	}
	s.after(s.between(0, 2*time.Second), s.cut)
	for s.now < end {
		s.run(s.between(50*time.Millisecond, 2500*time.Millisecond))
		s.happen()
	}
	s.note("all is healed")
	for _, n := range s.nodes {
		n.side = 0
	}
	s.relink()
	for _, n := range s.nodes {
		is, _ := s.group.truth().Node(n.id)
		if known := is.Status.State == model.NodeDown && n.manager == nil && !n.on; known && s.rnd.IntN(2) == 0 {
			continue // a worker may stay down if the managers know it
		}
		n.powerOn()
	}
	s.relink()
}

// cut partitions the network at random. In most cases, it isolates a single node.
func (s *schedule) cut() {
	what := ""
	s.faults = true
	one := s.rnd.IntN(len(s.nodes))
	kind := s.rnd.IntN(4)
	for i, n := range s.nodes {
		switch {
		case kind == 0:
			n.side = s.rnd.IntN(2)
		case i == one:
			n.side = 1 + i // the node's link is cut, so it reaches no other node
		}
		what += fmt.Sprintf(" %s=%d", n.name, n.side)
	}
	s.note("cut:%s", what)
	s.relink()
}

// happen performs one random action.
func (s *schedule) happen() {
	n := s.nodes[s.rnd.IntN(len(s.nodes))]
	switch p := s.rnd.IntN(20); {
	case p < 8:
		s.user(s.change())
	case p < 13:
		s.kill(n)
	case p < 15 && n.daemon != nil:
		s.note("the daemon of %s is killed", n.name)
		n.stop()
		s.after(s.between(100*time.Millisecond, 4*time.Second), n.start)
	case p < 16 && n.on:
		s.note("%s loses its power", n.name)
		n.powerOff()
		if s.rnd.IntN(2) == 0 {
			s.after(s.between(2*time.Second, 20*time.Second), n.powerOn)
		}
	case p < 17:
		s.note("%s is healed", n.name)
		n.side = 0
		s.relink()
	case p < 18:
		s.cut()
	default:
		s.user(s.availability(n))
	}
}

// kill ends a workload on a node.
func (s *schedule) kill(n *node) {
	for _, id := range sorted(n.loads) {
		if l := n.loads[id]; l.there() && s.rnd.IntN(2) == 0 {
			s.note("a task of %s ends: %s", n.name, id)
			l.end(1)
			return
		}
	}
}
