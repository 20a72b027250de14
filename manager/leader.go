package manager

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/manager/planner"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
)

const (
	// planRetry is the pause after a plan that could not be proposed.
	planRetry = 500 * time.Millisecond
	// planBatch is the number of commands that are proposed together. Other changes can be committed between two
	// batches. Propose limits their size.
	planBatch = 100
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

// plan runs the planners whenever the state has changed or a timer is due, and proposes their commands. It starts a new
// plan only when the result of the previous one is known.
func (m *Manager) plan(ctx context.Context, term uint64) error {
	clock := planClock{m: m, term: term}
	var keys gossipKeySchedule
	var planners planner.Follower
	for ctx.Err() == nil {
		changed := m.Changed()
		view, now, err := clock.readViewAndTime(ctx)
		if err != nil {
			wait(ctx, changed, planRetry)
			continue
		}
		plan := planners.Run(view, now, clock.steadySince)
		keys.extend(&plan, view, now)
		if len(plan.Commands) > 0 {
			progress, err := m.proposePlan(ctx, plan.Commands)
			if err != nil && ctx.Err() == nil {
				m.log.Warn("cannot propose the planned changes, trying again", "error", err)
			}
			if err == nil && progress {
				continue
			}
			// No command was accepted. The same plan would fail again until the state changes.
			wait(ctx, changed, planRetry)
			continue
		}
		pause := time.Minute
		if !plan.Next.IsZero() {
			pause = max(plan.Next.Sub(now), time.Millisecond)
		}
		wait(ctx, changed, pause)
	}
	return nil
}

// proposePlan proposes commands in batches. It reports whether any of them has changed the state.
func (m *Manager) proposePlan(ctx context.Context, cmds []state.Command) (progress bool, err error) {
	for len(cmds) > 0 {
		batch := cmds[:min(len(cmds), planBatch)]
		cmds = cmds[len(batch):]
		results, err := m.Propose(ctx, "planner", batch...)
		for i, r := range results {
			progress = progress || r.Changed
			if r.Err != nil {
				m.log.Warn("a planned command was rejected", "command", batch[i], "reason", r.Err)
			}
		}
		if err != nil {
			return progress, err
		}
	}
	return progress, nil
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
