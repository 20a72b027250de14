package pathloop

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// If gossip considers a node dead and the managers consider it ready, one of them is wrong. Either a firewall drops the
// gossip, or the managers have not noticed a failure, which lasts as long as they have no quorum. A probe of the node's
// data path decides. While gossip and managers agree, nothing here runs.

const (
	// disputePause is the minimum time between two rounds of probes. A round of many nodes is followed by
	// disputePausePerNode for each.
	disputePause        = time.Second
	disputePausePerNode = 20 * time.Millisecond
	// parallelDisputes is the maximum number of nodes that are probed at the same time.
	parallelDisputes = 32
	// cutOffFor is the time after which a lack of gossip is reported. A node that returns needs seconds to rejoin.
	cutOffFor = 5 * time.Second
)

// cutOffNodes has the nodes that work although gossip or the managers do not reach them.
type cutOffNodes struct {
	wake chan struct{} // there are nodes to probe

	mu    sync.Mutex
	since map[model.NodeID]time.Time
}

func newCutOffNodes() cutOffNodes {
	return cutOffNodes{wake: make(chan struct{}, 1), since: map[model.NodeID]time.Time{}}
}

// note stores the result of a probe, and reports whether it differs from the last one.
func (c *cutOffNodes) note(id model.NodeID, answers bool) (changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, had := c.since[id]
	if !answers {
		delete(c.since, id)
	} else if !had {
		c.since[id] = time.Now()
	}
	return had != answers
}

// list returns the nodes that have been cut off for at least d.
func (c *cutOffNodes) list(d time.Duration) (out []model.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, since := range c.since {
		if time.Since(since) >= d {
			out = append(out, id)
		}
	}
	return out
}

// disputed returns the nodes that are dead for gossip and ready for the managers.
func disputed(set model.AssignmentSet, view gossip.View) (out []model.NodeID) {
	for id, liveness := range view.Nodes {
		if liveness == gossip.Dead && set.Nodes[id].Status.State == model.NodeReady {
			out = append(out, id)
		}
	}
	return out
}

// View returns the view of the gossip with the results of the probes. It starts the probes if they are needed.
func (l *Loop) View(set model.AssignmentSet) gossip.View {
	view := l.cfg.Gossip.View()
	view.Unreached = l.unreached(set)
	if len(absent(set)) > 0 {
		wake.Up(l.answering.wake)
		view.Answering = l.answeringNodes()
	}
	if len(disputed(set, view)) == 0 {
		return view
	}
	wake.Up(l.cutOff.wake)
	return view.WithCutOff(l.cutOff.list(0))
}

// repeat runs rounds of probes after each wake, until a round has no nodes. It returns when ctx ends.
func (c *cutOffNodes) repeat(ctx context.Context, round func(context.Context) int) error {
	var again <-chan time.Time
	for woken := c.wake; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-woken:
		case <-again:
		}
		woken, again = c.wake, nil
		if n := round(ctx); n > 0 {
			// On an overloaded host, many nodes only seem absent, and probing them adds to the load.
			pause := max(disputePause, time.Duration(n)*disputePausePerNode) + lag.Grace()
			woken, again = nil, time.After(pause)
		}
	}
}

// probe notes which of the nodes answer, and forgets all others. It returns the number of nodes.
func (c *cutOffNodes) probe(nodes []model.NodeID, answers func(model.NodeID) bool,
	changed func(id model.NodeID, answers bool)) int {
	note := func(id model.NodeID, answers bool) {
		if c.note(id, answers) {
			changed(id, answers)
		}
	}
	for _, id := range c.list(0) {
		if !slices.Contains(nodes, id) {
			note(id, false)
		}
	}
	var g errgroup.Group
	g.SetLimit(parallelDisputes)
	for _, id := range nodes {
		g.Go(func() error {
			note(id, answers(id))
			return nil
		})
	}
	_ = g.Wait() // no probe returns an error
	return len(nodes)
}

// probeDisputedOnce probes each disputed node and returns their number.
func (l *Loop) probeDisputedOnce(ctx context.Context) int {
	set := l.cfg.Assigned()
	answers := func(id model.NodeID) bool {
		dead := l.cfg.Gossip.View().Nodes[id] == gossip.Dead // a round of many nodes outlasts a short cut
		return dead && l.cfg.Prober.Echo(ctx, set, set.Nodes[id]) == nil
	}
	return l.cutOff.probe(disputed(set, l.cfg.Gossip.View()), answers, func(id model.NodeID, answers bool) {
		if answers {
			l.cfg.Logger.Warn("a node answers on its data path but not to gossip: its tasks stay in use",
				"peer", set.Nodes[id].Name())
		}
		l.cfg.Changed()
	})
}

// CutOff returns the sorted names of the nodes that work although no gossip has reached them for some seconds.
func (l *Loop) CutOff() (names []string) {
	for _, id := range l.cutOff.list(cutOffFor) {
		names = append(names, l.cfg.Assigned().Nodes[id].Name())
	}
	slices.Sort(names)
	return names
}

// gossipFailure returns a failure if this node is cut off from most others. So one closed port causes one report.
func (l *Loop) gossipFailure() []model.PartFailure {
	cut := len(l.cutOff.list(cutOffFor))
	if cut == 0 {
		return nil
	}
	others := otherReadyNodes(l.cfg.Assigned())
	if 2*cut <= others {
		return nil
	}
	why := fmt.Sprintf("cut off from %d of %d nodes", cut, others)
	return []model.PartFailure{{Part: model.PartGossip, Why: why}}
}

func otherReadyNodes(set model.AssignmentSet) (others int) {
	for id, n := range set.Nodes {
		if id != set.Self && n.Status.State == model.NodeReady {
			others++
		}
	}
	return others
}
