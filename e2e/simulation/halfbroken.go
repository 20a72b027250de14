package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/state"
)

// These are delays of a manager whose disk hangs.
const hangNoticed, answerTimeout = 4 * time.Second, 5 * time.Second

// RunHalfBroken is RunWithData on managers whose clocks jump and whose disks hang. The clocks stay wrong in the end.
func RunHalfBroken(seed uint64) (failures, trace []string) {
	s := withData(seed)
	for range 15 {
		s.after(s.between(10*time.Second, 3*time.Minute), s.stepClock)
	}
	for i := range 5 {
		s.after(time.Duration(i)*30*time.Second+s.between(10*time.Second, 20*time.Second), s.hangDisk)
		s.after(s.between(10*time.Second, 2*time.Minute), s.loseWriter)
	}
	return s.outagesAndUsers()
}

// anyManager returns a manager, mostly the leader.
func (s *schedule) anyManager() *node {
	if s.group.leader != nil && s.rnd.IntN(2) == 0 {
		return s.group.leader
	}
	return s.nodes[s.rnd.IntN(managers)]
}

func (s *schedule) stepClock() {
	n, most := s.anyManager(), []time.Duration{2 * time.Minute, 365 * 24 * time.Hour}[s.rnd.IntN(2)]
	n.fast = s.between(-most, most)
	s.note("the clock of %s is off by %v", n.name, n.fast.Round(time.Second))
	s.group.plan() // as after any change
}

// loseWriter stops the daemon beside a fenced task, and lets clocks jump while the task still runs.
func (s *schedule) loseWriter() {
	for t := range s.group.truth().Tasks() {
		if n := s.byID[t.Node]; n != nil && t.Spec.NodeLoss.FenceAfter > 0 && !t.Status.State.Terminal() {
			s.note("%s loses its daemon", n.name)
			n.stop()
			s.after(20*time.Second, n.start)
		}
	}
	for range 6 {
		s.after(s.between(0, 6*time.Second), s.stepClock)
	}
}

func (s *schedule) hangDisk() {
	m, d := s.anyManager().manager, s.between(hangNoticed, 20*time.Second)
	s.note("for %v, the disk of %s hangs", d.Round(time.Second), m.name)
	m.hangs = true
	s.after(hangNoticed, func() {
		m.leftBehind = true
		s.group.reconsider()
		for _, id := range sorted(m.sessions) {
			if ss := m.sessions[id]; ss != nil && ss.stream != nil {
				m.end(ss)
			}
		}
	})
	s.after(d, func() {
		m.hangs, m.leftBehind = false, false
		s.group.reconsider()
	})
}

// talks reports whether two managers exchange the messages of consensus.
func (g *group) talks(a, b *node) bool {
	return g.w.talks(a, b) && !a.manager.leftBehind && !b.manager.leftBehind
}

func (n *node) reading() logclock.Reading {
	return logclock.Reading{Wall: n.clock(), Monotonic: n.w.now}
}

// stamp gives the next entry the time of the leader. All managers share one logclock.Clock here, and so one term.
func (g *group) stamp(b state.Batch) state.Batch {
	r := g.w.nodes[0].reading()
	if g.leader != nil {
		r = g.leader.reading()
	}
	b.At, b.ClockStep = r.Wall, g.clock.Step(1, r)
	g.clock.Appended(b.ClockStep)
	g.clock.Applied(b.At, r)
	if b.ClockStep != 0 {
		g.leaderSince, g.stepped = g.w.now, len(g.log)
	}
	return b
}

// steady reports whether the leader's state has followed its clock. If no entry has the step yet, it proposes one.
func (g *group) steady() bool {
	if g.clock.Step(1, g.leader.reading()) != 0 {
		g.propose(g.leader, nil, func([]state.Result, bool) {})
		return false
	}
	return g.leader.manager.index >= g.stepped
}
