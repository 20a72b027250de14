package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
)

const (
	// planRetry is the pause after a plan that could not be proposed.
	planRetry = 500 * time.Millisecond
	// refusalsBeforeReserving is the number of plans in a row that may be refused before other changes must wait for one.
	refusalsBeforeReserving = 2
	// reserveFor limits that wait, so that those changes are still answered in time.
	reserveFor = answerTimeout / 2
)

// followLeadership runs the leader's work during each term in which this manager leads. It ends the work of one term
// before it starts that of the next.
func (m *Manager) followLeadership(ctx context.Context, node *raftnode.Node) error {
	end := func() error { return nil }
	defer func() { end() }()
	for {
		select {
		case <-ctx.Done():
			return end()
		case change := <-node.Leadership():
			m.replica.counters.noteLeader(change)
			if err := end(); err != nil {
				return err
			}
			end = func() error { return nil }
			if change.IsLeader {
				end = m.beginTerm(ctx, change.Term)
			}
		}
	}
}

// beginTerm starts the leader's work, and returns a function that ends it.
func (m *Manager) beginTerm(ctx context.Context, term uint64) (end func() error) {
	ctx, cancel := context.WithCancel(ctx)
	g, ctx := errgroup.WithContext(ctx)
	m.log.Info("this manager is the leader", "term", term)
	g.Go(func() error {
		if !m.awaitMinLevel(ctx) {
			return nil
		}
		g.Go(func() error { return m.publishTables(ctx) })
		g.Go(func() error { return m.watchMembers(ctx) })
		g.Go(func() error { return m.reportQuorum(ctx) })
		g.Go(func() error { return m.tellFormer(ctx) })
		g.Go(func() error { return m.relay.keepSpareImages(ctx) })
		g.Go(func() error { return tagServer{m: m}.tidyTags(ctx) })
		return m.plan(ctx, term)
	})
	return func() error {
		cancel()
		err := g.Wait()
		m.log.Info("this manager is no longer the leader", "term", term)
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	}
}

// planLoop is the state of the leader's planning during one term.
type planLoop struct {
	m        *Manager
	clock    planClock
	keys     gossipKeySchedule
	planners planner.Follower
	refusals int // of the latest plans, in a row
}

// plan runs the planners whenever the state has changed or a timer is due, and proposes their commands. It starts a new
// plan only when the result of the previous one is known.
func (m *Manager) plan(ctx context.Context, term uint64) error {
	l := planLoop{m: m, clock: planClock{m: m, term: term}}
	for ctx.Err() == nil {
		changed := m.Changed()
		pause, err := l.planOnce(ctx)
		if err != nil {
			if ctx.Err() == nil {
				m.log.Warn("cannot propose the planned changes, trying again", "error", err)
			}
			pause = planRetry
		}
		if pause > 0 {
			wait(ctx, changed, pause)
		}
	}
	return nil
}

// planOnce makes a plan and proposes it. It returns the time until the next one is due, if the state does not change.
func (l *planLoop) planOnce(ctx context.Context) (pause time.Duration, err error) {
	m := l.m
	var reserved *[16]byte
	if l.refusals >= refusalsBeforeReserving {
		reservation, release := context.WithTimeout(ctx, reserveFor)
		defer release()
		reserved, _ = m.node.Load().Reserve(reservation) // without one, the plan may still apply
	}
	view, now, err := l.clock.readViewAndTime(ctx)
	if err != nil {
		return planRetry, nil
	}
	// The keys have their own entry, because no refusal of a plan may delay them.
	keyStep, keysDue := l.keys.next(view, now)
	if keyStep != nil {
		results, _, err := m.proposeAll(ctx, m.node.Load(), planCaller, reserved, []state.Command{keyStep})
		if err != nil || results[0].Changed {
			return 0, err
		}
		m.log.Warn("cannot replace the gossip keys", "reason", results[0].Error())
		keysDue, reserved = now.Add(planRetry), nil
	}

	plan := l.planners.Run(view, now, l.clock.steadySince)
	if len(plan.Commands) == 0 {
		l.refusals = 0
		if due := agenda.Earlier(plan.Next, keysDue); !due.IsZero() {
			return max(due.Sub(now), time.Millisecond), nil
		}
		return time.Minute, nil
	}
	if sim := m.cfg.Simulator; sim != nil {
		sim.Planned(view, now, plan.Commands)
	}
	refusal, err := m.proposePlan(ctx, plan, reserved)
	switch {
	case err != nil:
		l.refusals = 0 // a reservation would not help
		return 0, err
	case refusal == nil:
		l.refusals = 0
	case refusal.Revision == view.Revision():
		// Nothing has come between, so a command works otherwise than in its draft, and the same plan would be refused
		// again. The steps before it can still apply, and the next plan then starts from their real result.
		m.log.Warn("a planned command was rejected", "command", plan.Commands[refusal.index], "reason", refusal.Error())
		if start := plan.StepsBefore(refusal.index); len(start.Commands) > 0 {
			_, err = m.proposePlan(ctx, start, nil)
		}
		return planRetry, err
	default:
		l.refusals++
		m.log.Debug("a plan was overtaken by another change", "reason", refusal.Error())
	}
	return 0, nil
}

var planCaller = caller{actor: "planner"}

// planRefusal names the command at which a plan was refused.
type planRefusal struct {
	index        int // in its entry
	state.Result     // below model.PlanLevel, it has no error if the command had nothing to do
}

// proposePlan proposes a plan entry by entry, until one is refused. It returns nil if all have applied. reserved is the
// id from raftnode's Reserve, or nil.
func (m *Manager) proposePlan(ctx context.Context, plan planner.Result, reserved *[16]byte) (*planRefusal, error) {
	limit := planner.EntryCommands
	if reserved != nil { // only one entry is safe from other changes, so it takes all that fits
		limit = len(plan.Commands)
	}
	for p := plan.Proposal(); !p.Done(); {
		cmds, data, err := m.encodeNext(p, limit)
		if err != nil {
			return nil, err
		}
		if m.cfg.beforePlanEntry != nil {
			m.cfg.beforePlanEntry(cmds)
		}
		results, err := m.proposeEntry(ctx, m.node.Load(), reserved, data)
		if err != nil {
			return nil, m.rpcError(err)
		}
		p.Record(results)
		if p.Refused() {
			m.replica.counters.plansRefused.Add(1)
			i := max(0, slices.IndexFunc(results, func(r state.Result) bool { return r.Err != nil }))
			return &planRefusal{i, results[i]}, nil
		}
		limit, reserved = planner.EntryCommands, nil
	}
	m.replica.counters.plansApplied.Add(1)
	return nil, nil
}

// encodeNext encodes the next entry of a plan, with about limit commands, or as many as fit.
func (m *Manager) encodeNext(p *planner.Proposal, limit int) (cmds []state.Command, data []byte, err error) {
	b := p.Next(limit)
	data, n, err := m.encodeEntry(planCaller, b)
	if err == nil && n < len(b.Commands) { // the size has cut it, perhaps inside a step
		b = p.Next(n)
		data, n, err = m.encodeEntry(planCaller, b)
	}
	return b.Commands[:n], data, err
}

// wait returns when the channel is closed, the time has passed or ctx has ended.
func wait(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-t.C:
	}
}
