package simulation

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// These are the delays of the managers' group.
const (
	commitMost                  = 20 * time.Millisecond
	electFirst, electLast       = time.Second, 2 * time.Second
	refusedAfter                = 200 * time.Millisecond
	catchUpFirst, catchUpLast   = 100 * time.Millisecond, 800 * time.Millisecond
	memberLook, memberGrace     = 250 * time.Millisecond, 1500 * time.Millisecond
	planRetry                   = 500 * time.Millisecond
	planPerNode                 = 20 * time.Microsecond // what a plan takes
	closeGoneEvery, coalesceFor = time.Second, 20 * time.Millisecond
)

// group simulates consensus between the managers. Its log has the states after each entry. A command is committed as
// soon as a leader with a majority has it.
type group struct {
	w           *World
	log         []past
	entries     uint64
	leader      *node
	term        int
	heard       map[*node]time.Duration
	leaderSince time.Duration // time of the leader's election, or of the last step of its clock
	clock       logclock.Clock
	stepped     int // the entry with that step
	planning    bool
	again       bool // a change arrived during a plan
	wake        uint64
	planner     planner.Follower // of the leader
	planned     time.Duration    // time of its last plan
	plannedFrom *state.State     // the state that this plan has seen
	kept        int              // the log has no states before this entry
}

// past is a state of the managers, with the time when it became the newest.
type past struct {
	at time.Duration
	s  *state.State
}

func newGroup(w *World) *group {
	g := &group{w: w, log: []past{{0, state.New()}}}
	g.commit(w.genesis())
	for _, n := range w.nodes {
		if n.manager != nil {
			n.manager.view, n.manager.index = g.truth(), len(g.log)-1
		}
	}
	w.every(memberLook, g.watchMembers)
	w.after(electFirst, func() { g.elect(0) })
	return g
}

// truth returns the newest committed state.
func (g *group) truth() *state.State { return g.log[len(g.log)-1].s }

// majority reports whether a manager can reach more than half of all managers, including itself.
func (g *group) majority(m *node) bool {
	there := 0
	for _, n := range g.w.nodes[:managers] {
		if g.talks(m, n) {
			there++
		}
	}
	return m.daemon != nil && there > managers/2
}

// reconsider starts an election if the leader has lost its majority. Otherwise, it lets managers that are reachable
// again catch up.
func (g *group) reconsider() {
	if g == nil {
		return
	}
	if g.leader != nil && !g.majority(g.leader) {
		g.leader = nil
		g.term++
		term := g.term
		g.w.after(g.w.between(electFirst, electLast), func() { g.elect(term) })
	}
	if g.leader == nil {
		return
	}
	g.catchUp()
}

func (g *group) catchUp() {
	for _, n := range g.w.nodes {
		if n.manager != nil && n.manager.index < len(g.log)-1 && g.talks(g.leader, n) {
			g.w.after(g.w.between(catchUpFirst, catchUpLast), n.guard(func() {
				if g.leader != nil && g.talks(g.leader, n) {
					n.manager.learn(len(g.log) - 1)
				}
			}))
		}
	}
}

func (g *group) elect(term int) {
	if g.term != term || g.leader != nil {
		return
	}
	var able []*node
	for _, n := range g.w.nodes {
		if n.manager != nil && !n.manager.hangs && g.majority(n) {
			able = append(able, n)
		}
	}
	if len(able) == 0 {
		g.w.after(electFirst, func() { g.elect(term) })
		return
	}
	g.leader = able[g.w.rnd.IntN(len(able))]
	g.planner, g.leader.manager.tablesTerm = planner.Follower{}, &tablesTerm{}
	g.leaderSince, g.planning, g.heard = g.w.now, false, map[*node]time.Duration{}
	for _, n := range g.w.nodes {
		g.heard[n] = g.w.now
	}
	g.leader.manager.learn(len(g.log) - 1) // only a manager with the whole log is elected
	g.catchUp()
	g.plan()
	g.leader.manager.publishTables()
}

// propose proposes commands. It calls done on the proposing manager with their results after they were applied there,
// or with ok false if there is no leader.
func (g *group) propose(from *node, cmds []state.Command, done func(results []state.Result, ok bool)) {
	g.proposeBatch(from, state.Batch{Commands: cmds}, done)
}

// proposePlan proposes the entries of a plan until one is refused. It calls done with ok false if there is no leader.
func (g *group) proposePlan(leader *node, p *planner.Proposal, done func(ok bool)) {
	g.proposeBatch(leader, p.Next(math.MaxInt), func(results []state.Result, ok bool) {
		if ok {
			p.Record(results)
		}
		for _, r := range results {
			if r.Err != nil && r.Revision == g.plannedFrom.Revision() && g.leader == leader {
				g.w.fail("a plan is refused although nothing has come between: %v", r.Err)
			}
		}
		if !ok || p.Done() || g.leader != leader {
			done(ok)
			return
		}
		g.proposePlan(leader, p, done)
	})
}

func (g *group) proposeBatch(from *node, batch state.Batch, done func(results []state.Result, ok bool)) {
	w := g.w
	w.after(w.between(time.Millisecond, commitMost), from.guard(func() {
		if g.leader == nil || !g.talks(from, g.leader) {
			w.after(refusedAfter, from.guard(func() { done(nil, false) }))
			return
		}
		results := g.commitBatch(batch)
		index := len(g.log) - 1
		for _, n := range w.nodes[:managers] {
			if !g.talks(g.leader, n) {
				continue
			}
			n.manager.due = max(n.manager.due, w.now+w.between(0, commitMost))
			w.after(n.manager.due-w.now, n.guard(func() {
				n.manager.learn(index)
				switch {
				case n != from:
				case n.manager.hangs:
					w.after(answerTimeout, n.guard(func() { done(nil, false) }))
				default:
					done(results, true)
				}
			}))
		}
	}))
}

func (g *group) commit(cmds []state.Command) []state.Result {
	return g.commitBatch(state.Batch{Commands: cmds})
}

func (g *group) commitBatch(batch state.Batch) []state.Result {
	var id [16]byte
	g.entries++
	binary.BigEndian.PutUint64(id[:], g.entries)
	batch.Actor = "simulation"
	s, results, changes, err := state.ApplyBatch(g.truth(), g.stamp(batch), id)
	if err != nil {
		panic(fmt.Sprintf("an entry cannot be applied: %v", err))
	}
	g.log = append(g.log, past{g.w.now, s})
	g.w.noteStoppedTasks(s)
	g.w.noteProtections(s)
	for ; g.log[g.kept+1].at < g.w.now-time.Second; g.kept++ { // no manager and no check asks for it any more
		g.log[g.kept].s = nil
	}
	g.w.figures.committed(g.w.now, changes)
	return results
}

// plan is the leader's planning loop. It runs one plan at a time, each from the state after the previous one.
func (g *group) plan() {
	if g.leader == nil {
		return
	}
	if g.planning {
		g.again = true
		return
	}
	g.again = false
	g.wake++
	wake, leader := g.wake, g.leader
	next := func(d time.Duration) {
		g.w.after(d, leader.guard(func() {
			if g.wake == wake && g.leader == leader {
				g.plan()
			}
		}))
	}
	if busy := g.planned + g.w.perNode(planPerNode) - g.w.now; busy > 0 {
		next(busy)
		return
	}
	g.planned = g.w.now
	if !g.steady() {
		next(commitMost)
		return
	}
	g.plannedFrom = leader.manager.view
	r := g.planner.Run(leader.manager.view, leader.clock(), began.Add(g.leaderSince+leader.fast))
	if len(r.Commands) == 0 {
		if !r.Next.IsZero() {
			next(max(r.Next.Sub(leader.clock()), time.Millisecond))
		}
		return
	}
	g.w.checkBudgets(leader.manager.view, leader.clock(), r.Commands)
	g.w.checkSpread(leader.manager.view, leader.clock(), r.Commands)
	g.planning = true
	g.proposePlan(leader, r.Proposal(), func(ok bool) {
		if g.leader != leader {
			return
		}
		g.planning = false
		progress := leader.manager.view.Revision() != g.plannedFrom.Revision()
		if ok && progress || g.again {
			g.plan()
			return
		}
		next(planRetry)
	})
}

// watchMembers closes the sessions of managers that the leader has not reached for a while.
func (g *group) watchMembers() {
	if g.leader == nil {
		return
	}
	var cmds []state.Command
	for _, m := range g.w.nodes {
		if m.manager == nil {
			continue
		}
		if g.talks(g.leader, m) {
			g.heard[m] = g.w.now
		}
		if g.w.now-g.heard[m] < memberGrace {
			continue
		}
		for n := range g.leader.manager.view.Nodes() {
			if n.Status.State == model.NodeReady && n.Status.Manager == m.id {
				cmds = append(cmds, state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: m.id})
			}
		}
	}
	if len(cmds) > 0 {
		g.propose(g.leader, cmds, func([]state.Result, bool) {})
	}
}
