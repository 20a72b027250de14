package member

import (
	"context"
	"crypto/ed25519"
	"flag"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

var members = flag.Int("members", 24, "how many members TestManyMembers runs")

// crowd is a world whose members are followed by their logs, because reading all views costs too much.
type crowd struct {
	*world
	index map[string]int // by id and by address
	links atomic.Int64   // pairs of a member and a peer that is alive for it
	edge  atomic.Int64   // the last cut has separated the members before this one from the others
	wrong atomic.Int64   // losses of peers that were never cut off
}

// watcher is the log handler of one member of a crowd.
type watcher struct {
	*crowd
	at int
}

func (w watcher) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (w watcher) WithAttrs([]slog.Attr) slog.Handler           { return w }
func (w watcher) WithGroup(string) slog.Handler                { return w }

func (w watcher) Handle(_ context.Context, r slog.Record) error {
	switch r.Message {
	case "gossip member joined":
		w.links.Add(1)
	case "gossip member lost":
		w.links.Add(-1)
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "peer" && !w.apart(w.at, w.index[string(a.Value.Any().(model.NodeID))]) {
				w.wrong.Add(1)
			}
			return true
		})
	}
	return nil
}

func (c *crowd) apart(i, j int) bool { edge := int(c.edge.Load()); return (i < edge) != (j < edge) }

// phase waits for a condition, and logs the time and the traffic until then.
func (c *crowd) phase(what string, limit time.Duration, ok func() bool) (octetsPerSecond float64) {
	c.t.Helper()
	began, sent := time.Now(), c.net.sent.Load()
	for time.Sleep(100 * time.Millisecond); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > limit {
			c.t.Fatalf("not within %v: %s; %d links, %d false deaths", limit, what, c.links.Load(), c.wrong.Load())
		}
	}
	took := time.Since(began)
	octetsPerSecond = float64(c.net.sent.Load()-sent) / float64(len(c.nodes)) / took.Seconds()
	c.t.Logf("%s: %v, %.1f kB/s from each member, %d false deaths", what, took, octetsPerSecond/1e3, c.wrong.Load())
	return octetsPerSecond
}

func (c *crowd) wait(what string, d time.Duration) (octetsPerSecond float64) {
	c.t.Helper()
	end := time.Now().Add(d)
	return c.phase(what, d, func() bool { return !time.Now().Before(end) })
}

func (c *crowd) linked(links int) func() bool {
	return func() bool { return c.links.Load() == int64(links) }
}

// calm waits until memberlist agrees with the views, and has sent all its news.
func (c *crowd) calm() {
	c.t.Helper()
	c.phase("memberlist has all", 3*time.Minute, func() bool {
		for _, n := range c.nodes {
			n.mu.Lock()
			list := n.list
			n.mu.Unlock()
			if list.NumMembers() < len(c.nodes) {
				return false
			}
		}
		return true
	})
	c.phase("calm", 5*time.Minute, func() bool {
		sent := c.net.sent.Load()
		time.Sleep(2 * time.Second)
		return c.net.sent.Load()-sent < int64(2*6000*len(c.nodes))
	})
}

// cutAndHeal separates the first members from the others for a while.
func (c *crowd) cutAndHeal(what string, first int) {
	c.t.Helper()
	n := len(c.nodes)
	c.edge.Store(int64(first))
	c.net.cut(func(from, to string) bool { return c.apart(c.index[from], c.index[to]) })
	began := time.Now()
	c.phase(what+" is dead for the others", 3*time.Minute, func() bool {
		for _, m := range c.nodes[first:] {
			m.mu.Lock()
			alive := false
			for _, p := range c.infos[:first] {
				alive = alive || m.alive(p.NodeID)
			}
			m.mu.Unlock()
			if alive {
				return false
			}
		}
		return true
	})
	c.wait("the cut lasts", max(time.Second, 20*time.Second-time.Since(began)))
	c.net.cut(nil)
	c.phase(what+" is back", 15*time.Second, c.linked(n*(n-1)))
	c.calm()
	if c.wrong.Load() > 0 || !c.whole() {
		c.t.Fatalf("%d false deaths; all are alive: %v", c.wrong.Load(), c.whole())
	}
}

func manyMembers(t *testing.T, w *world) {
	c, n := &crowd{world: w, index: map[string]int{}}, len(w.nodes)
	for i, p := range w.infos {
		c.index[string(p.NodeID)], c.index[p.GossipAddr.String()] = i, i
	}
	w.net.redial = time.Second
	w.prepare = func(i int, m *Member) {
		m.log = slog.New(watcher{c, i})
		m.verify = func(ed25519.PublicKey, []byte, []byte) bool { return true }
	}
	for i := range n {
		w.up(i, w.settings(1, key1))
		time.Sleep(time.Second / time.Duration(n))
	}
	c.phase("formed", 15*time.Second, c.linked(n*(n-1)))
	c.calm()
	// The time includes an exchange of all members. Probes and the session may take the rest of 10 kB/s.
	if rate := c.wait("idle", 90*time.Second); rate > 5000 {
		t.Errorf("an idle member sends %.0f octets per second", rate)
	}
	c.cutAndHeal("one member", 1)
	c.cutAndHeal("a rack", min(40, n/5))
	c.cutAndHeal("a half", n/2)
}

func TestManyMembers(t *testing.T) {
	testenv.Heavy(t)
	virtually(t, *members, manyMembers)
}
