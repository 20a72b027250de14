package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
)

// TestIdleTicks shows how many ticks a node can skip. A leader wakes for each heartbeat, and a follower shortly before
// its election timeout. While a caller waits for an answer, both wake at each tick.
func TestIdleTicks(t *testing.T) {
	g := newGroup(t)
	g.grow(3)
	leader := g.leader().id
	follower := leader%3 + 1
	rest := func(id uint64) (out int) {
		if err := g.nodes[id].node.locked(func(c *core) error {
			c.cfg.HeartbeatTicks = 3
			out = c.idleTicks()
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return out
	}
	g.tick(1)
	if rest(leader) != 3 || rest(follower) != 9 {
		t.Errorf("idle members rest %d and %d ticks instead of 3 and 9", rest(leader), rest(follower))
	}
	n := g.nodes[follower].node
	n.sleepTicks = rest(follower)
	g.propose(follower, "question") // no message is delivered
	select {
	case <-n.sleepShortened:
	default:
		t.Error("who sleeps is not woken although somebody waits for an answer")
	}
	if n.sleepTicks != 1 {
		t.Errorf("it will sleep for %d ticks", n.sleepTicks)
	}
	if rest(follower) != 1 {
		t.Errorf("a member that waits for an answer rests %d ticks", rest(follower))
	}
	g.stabilize()
	silent := 0
	for ; silent+rest(follower) < n.cfg.ElectionTicks; silent++ {
		if err := n.Tick(); err != nil {
			t.Fatal(err)
		}
	}
	if silent != n.cfg.ElectionTicks-1 {
		t.Errorf("after %d silent ticks a member rests for %d more, and campaigns after %d", silent, rest(follower), n.cfg.ElectionTicks)
	}
}

// TestCatchUp shows that all elapsed ticks run before any other access to the core, and that a node that was suspended
// skips those it missed.
func TestCatchUp(t *testing.T) {
	g := newGroup(t)
	g.grow(1)
	n := g.nodes[1].node
	ticks := func() (out uint64) {
		if err := n.locked(func(c *core) error { out = c.ticks; return nil }); err != nil {
			t.Fatal(err)
		}
		return out
	}
	was := ticks()
	for _, c := range []struct {
		rest int
		over time.Duration
		want uint64
	}{{3, 0, 0}, {3, 2*time.Hour + 30*time.Minute, 2}, {3, 50 * time.Hour, 3}, {1, 50 * time.Hour, 1}} {
		n.cfg.TickInterval, n.sleepTicks, n.lastTick = time.Hour, c.rest, time.Now().Add(-c.over)
		if got := ticks() - was; got != c.want {
			t.Errorf("%v with a rest of %d is %d ticks instead of %d", c.over, c.rest, got, c.want)
		}
		if since := time.Since(n.lastTick); since < 0 || since >= time.Hour {
			t.Errorf("the last tick was %v ago", since)
		}
		was = ticks()
	}
}

func TestALateLeaderRunsTheTicksOfAHeartbeat(t *testing.T) {
	g := newGroup(t)
	g.grow(1)
	n := g.leader().node
	was := n.core.ticks
	n.cfg.TickInterval, n.cfg.HeartbeatTicks = time.Hour, 3
	n.sleepTicks, n.lastTick = 1, time.Now().Add(-50*time.Hour)
	n.catchUp()
	if got := n.core.ticks - was; got != 3 {
		t.Errorf("it has run %d ticks instead of 3", got)
	}
}

func TestMembersThatRunLateKeepTheirLeaderForTheGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t)
		g.grow(3)
		leader, cfg := g.leader().id, g.leader().node.cfg
		for _, m := range g.nodes {
			m.node.sleepTicks, m.node.lastTick = 1, time.Now()
		}
		followersAfter := func(d time.Duration) (count int) {
			for range d / cfg.TickInterval {
				time.Sleep(cfg.TickInterval)
				g.stabilize()
			}
			for _, m := range g.nodes {
				if m.node.Status().Leader == leader {
					count++
				}
			}
			return count
		}
		defer lag.Start().Stop()
		g.cut = func(from, to uint64) bool { return from == leader || to == leader }
		if got := followersAfter(lag.MaxGrace); got != 3 {
			t.Errorf("during the grace, %d of 3 members keep the leader", got)
		}
		if got := followersAfter(3 * time.Duration(cfg.ElectionTicks) * cfg.TickInterval); got != 0 {
			t.Errorf("after the grace, %d members keep the leader", got)
		}
	})
}
