package pathloop

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

// Before a network's packets take another way, every node tests both ways to every other node, and reports the result.
// A handshake of WireGuard would prove less: it may be minutes old, and says nothing about the plain way.

// switchRetry is the pause before the next round, while a peer has not answered.
const switchRetry = 100 * time.Millisecond

// switchCheck has the ways that have answered since the cluster got a SwitchRevision.
type switchCheck struct {
	revision uint64
	answered map[gossip.Way]bool
	checker  pathmtukernel.Checker
}

// checkSwitches reports the ways to the other nodes whenever the managers wait for that, until ctx ends.
func (l *Loop) checkSwitches(ctx context.Context) error {
	var check switchCheck
	for {
		var retry <-chan time.Time
		report, err := l.checkSwitch(ctx, &check, l.cfg.Assigned())
		if err != nil { // the tunnel may not exist yet
			l.cfg.Logger.Debug("the ways for a change of encryption are not checked", "err", err)
		} else {
			l.cfg.ReportSwitch(report)
		}
		if err != nil || len(report.NoTunnel)+len(report.OnlyTunnel) > 0 {
			retry = time.After(switchRetry)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.followed:
		case <-retry:
		}
	}
}

// checkSwitch runs one round for the ways that have not answered yet.
func (l *Loop) checkSwitch(ctx context.Context, c *switchCheck, set model.AssignmentSet) (model.SwitchReport, error) {
	report := model.SwitchReport{Revision: set.Cluster.SwitchRevision}
	if c.revision != report.Revision {
		c.revision, c.answered = report.Revision, map[gossip.Way]bool{}
	}
	if report.Revision == 0 || !overlay.HasTunnel(set) {
		return model.SwitchReport{}, nil
	}
	peers := overlay.TunnelNodes(set)
	peers = slices.DeleteFunc(peers, func(n model.Node) bool { return n.Status.State == model.NodeDown })
	for _, encrypted := range []bool{true, false} {
		if err := l.probeWays(ctx, c, set, peers, encrypted); err != nil {
			return report, err
		}
	}
	// A way that checkReach avoids would cost its tasks their clients, even if it answers again.
	losses := l.reach.losses()
	works := func(w gossip.Way) bool {
		_, avoided := losses[w]
		return c.answered[w] && !avoided
	}
	for _, n := range peers {
		switch {
		case !works(gossip.Way{Node: n.ID, Encrypted: true}):
			report.NoTunnel = append(report.NoTunnel, n.Name())
		case hasPlainProbe(set, n) && !works(gossip.Way{Node: n.ID}):
			report.OnlyTunnel = append(report.OnlyTunnel, n.Name())
		}
	}
	slices.Sort(report.NoTunnel)
	slices.Sort(report.OnlyTunnel)
	return report.Bounded(), nil
}

// hasPlainProbe reports whether the plain way to a node can be tested. That needs a plain device of the ingress network.
func hasPlainProbe(set model.AssignmentSet, n model.Node) bool {
	_, hasNet := netOf(set)
	_, isPeer := pathmtu.PeerOf(n)
	ingress, _ := set.IngressNetwork()
	return hasNet && isPeer && (!ingress.Encrypted || ingress.Switching)
}

// probeWays sends packets on the ways of one kind that have not answered yet, and records the answers.
func (l *Loop) probeWays(ctx context.Context, c *switchCheck, set model.AssignmentSet, peers []model.Node,
	encrypted bool) error {
	net, hasNet := netOf(set)
	net.encrypted = encrypted
	var checks []pathmtukernel.Check
	var offIngress []model.Node
	for _, n := range peers {
		peer, isPeer := pathmtu.PeerOf(n)
		// The answer to a plain packet may return through the tunnel, so it is only expected if that works.
		skipsPlain := !encrypted && !(c.answered[gossip.Way{Node: n.ID, Encrypted: true}] && hasPlainProbe(set, n))
		switch {
		case c.answered[gossip.Way{Node: n.ID, Encrypted: encrypted}] || skipsPlain:
		case hasNet && isPeer:
			checks = append(checks, pathmtukernel.Check{To: peer, Size: smallestCheck})
		default:
			offIngress = append(offIngress, n)
		}
	}
	l.pingInTunnel(ctx, c, offIngress)
	if len(checks) == 0 {
		return nil
	}
	return l.cfg.Prober.Check(ctx, &c.checker, net, checks, func(i int) {
		c.answered[gossip.Way{Node: checks[i].To.Node, Encrypted: encrypted}] = true
	})
}

// pingInTunnel tests the tunnel to nodes that share no ingress network with this one, and records the answers.
func (l *Loop) pingInTunnel(ctx context.Context, c *switchCheck, nodes []model.Node) {
	const atOnce = 32
	for part := range slices.Chunk(nodes, atOnce) {
		errs := make([]error, len(part))
		var wg sync.WaitGroup
		for i, n := range part {
			wg.Go(func() { errs[i] = l.cfg.Prober.PingInTunnel(ctx, n) })
		}
		wg.Wait()
		for i, n := range part {
			c.answered[gossip.Way{Node: n.ID, Encrypted: true}] = errs[i] == nil
		}
	}
}
