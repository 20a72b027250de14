package pathloop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

// Sessions and gossip have other ports than the data path, so they say nothing about it. So every node sends
// packets through the data path, and the kernels of the other nodes answer. If packets of any size are lost in either
// direction, the node avoids that way. rounds.go chooses the packets.

const (
	// reachEvery is the interval of the checks. A loss is certain after two more seconds.
	reachEvery = 2 * time.Second
	// reportAfter is the age at which a loss counts as a failure. With the agent's failureReportDelay, it outlasts the 5 s
	// after which WireGuard repeats a handshake.
	reportAfter = 2 * time.Second
)

// loss is the reason why a way is avoided.
type loss struct {
	since time.Time
	size  int  // of the smallest packet that was lost
	all   bool // no packet was answered
}

// reach has the results of the checks.
type reach struct {
	mu      sync.Mutex
	largest map[bool]int // the largest VXLAN packet of the plain networks and of the encrypted ones
	lost    map[gossip.Way]loss
	narrow  []model.NodeID // nodes whose path MTU may just have become smaller
}

// Follow takes the networks of the node.
func (l *Loop) Follow(d overlay.Desired) {
	largest := map[bool]int{}
	for _, n := range d.Networks {
		size := n.MTU + model.VXLANOverhead(d.VTEP)
		if n.Encrypted {
			size = n.MTU + model.VXLANOverhead(d.Tunnel.Addr)
		}
		if !n.VNI.Local() {
			largest[n.Encrypted] = max(largest[n.Encrypted], size)
		}
	}
	l.reach.mu.Lock()
	defer l.reach.mu.Unlock()
	l.reach.largest = largest
	wake.Up(l.followed)
}

// losses returns the ways that lose packets.
func (r *reach) losses() map[gossip.Way]loss {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.lost)
}

// ways returns the state of the ways to peers, without their use and alarms. It forgets the losses of other nodes.
func (r *reach) ways(peers []pathmtu.Peer, encrypted bool) ways {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := ways{largest: r.largest[encrypted], lost: map[model.NodeID]int{}, alarms: map[model.NodeID]int{}}
	if out.largest > 0 {
		out.peers = peers
	}
	for w, l := range r.lost {
		if w.Encrypted != encrypted {
			continue
		}
		if _, ok := findPeer(out.peers, w.Node); ok {
			out.lost[w.Node] = l.size
		} else {
			delete(r.lost, w)
		}
	}
	return out
}

// note stores the sizes that a way has lost, in order, and reports whether it is now avoided or used anew.
func (r *reach) note(w gossip.Way, lost []int, all bool) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l, had := r.lost[w]
	if len(lost) == 0 {
		delete(r.lost, w)
		return had
	}
	if !had {
		l.since = time.Now()
	}
	if lost[0] > smallestCheck && (!had || l.all) {
		r.narrow = append(r.narrow, w.Node)
	}
	if r.lost == nil {
		r.lost = map[gossip.Way]loss{}
	}
	r.lost[w] = loss{l.since, lost[0], all}
	return !had
}

// takeNarrow returns the nodes whose path MTU must be measured again.
func (r *reach) takeNarrow() (nodes []model.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	nodes, r.narrow = r.narrow, nil
	return nodes
}

// checkReach checks the plain ways, or those through the tunnel, until ctx ends.
func (l *Loop) checkReach(ctx context.Context, encrypted bool) error {
	var checker pathmtukernel.Checker
	var entered uint64
	var plan *rounds
	for {
		set, hadLosses := l.cfg.Assigned(), len(l.reach.losses()) > 0
		next := time.After(pulse.In(reachEvery))
		w := l.reach.ways(reachPeers(set, encrypted), encrypted)
		if plan == nil || len(w.peers) == 0 {
			plan = newRounds(set.Self)
		}
		w.selfMetered = set.Nodes[set.Self].Description.OutboundOnly
		if len(w.peers) > idleFull || w.selfMetered || slices.ContainsFunc(w.peers, isMetered) {
			was := entered
			entered = l.cfg.Prober.Entered()
			if entered != was {
				w.used = usedPeers(set, w.peers, encrypted)
			}
		}
		for way, size := range l.cfg.Gossip.Alarms() {
			if way.Encrypted == encrypted {
				w.alarms[way.Node] = size
			}
		}
		net, _ := netOf(set)
		net.encrypted = encrypted
		if open := plan.next(w); l.checkPeers(ctx, &checker, net, w.peers, open) {
			plan.done(w, open)
		}
		l.cfg.Gossip.SetAlarm(encrypted, plan.alarm)
		if hadLosses {
			l.cfg.Changed() // for the report
		}
		select {
		case <-ctx.Done():
			return nil
		case <-next:
		}
	}
}

// reachPeers returns the nodes to which there are such ways. A plain way cannot be checked without a plain ingress
// network.
func reachPeers(set model.AssignmentSet, encrypted bool) []pathmtu.Peer {
	if net, ok := netOf(set); !ok || encrypted && !overlay.HasTunnel(set) || !encrypted && net.encrypted {
		return nil
	}
	return slices.DeleteFunc(pathmtu.Peers(set), func(p pathmtu.Peer) bool {
		n := set.Nodes[p.Node]
		return n.Status.State == model.NodeDown || encrypted && !n.Description.CanEncrypt()
	})
}

// usedPeers returns the peers to which traffic may take these ways: those with endpoints on the node's networks. Few
// peers all count as used, unless a line is metered.
func usedPeers(set model.AssignmentSet, peers []pathmtu.Peer, encrypted bool) []pathmtu.Peer {
	if len(peers) <= busyFull && !slices.ContainsFunc(peers, isMetered) {
		return peers
	}
	net, _ := netOf(set)
	networks, used := map[model.NetworkID]bool{}, map[model.NodeID]bool{}
	for id, n := range set.Networks {
		networks[id] = n.Encrypted || !encrypted || net.encrypted // see unreached
	}
	for _, ep := range set.Endpoints {
		if networks[ep.Network] {
			used[ep.Node] = true
		}
	}
	return peersIn(peers, used)
}

// checkPeers runs one round, and removes the answered sizes from open. A way is used again as soon as all its packets
// are answered. It returns false if there is no result.
func (l *Loop) checkPeers(ctx context.Context, c *pathmtukernel.Checker, net Net, peers []pathmtu.Peer,
	open map[model.NodeID][]int) bool {
	var checks []pathmtukernel.Check
	answers := map[model.NodeID]bool{}
	for _, p := range peers {
		for _, size := range open[p.Node] {
			checks = append(checks, pathmtukernel.Check{To: p, Size: size})
		}
	}
	note := func(n model.NodeID) {
		if !l.reach.note(gossip.Way{Node: n, Encrypted: net.encrypted}, open[n], !answers[n]) {
			return
		}
		log := l.cfg.Logger.With("peer", l.cfg.Assigned().Nodes[n].Name(), "encrypted", net.encrypted)
		if len(open[n]) > 0 {
			log.Warn("the data path does not reach a node: its tasks are avoided", "lost octets", open[n])
		} else {
			log.Info("the data path reaches a node again")
		}
		l.cfg.Changed()
	}
	if len(checks) == 0 {
		return false
	}
	err := l.cfg.Prober.Check(ctx, c, net, checks, func(i int) {
		n := checks[i].To.Node
		answers[n] = true
		open[n] = slices.DeleteFunc(open[n], func(size int) bool { return size == checks[i].Size })
		if len(open[n]) == 0 {
			note(n)
		}
	})
	if err != nil { // the fabric may not exist yet
		l.cfg.Logger.Debug("the data path is not checked", "err", err)
		return false
	}
	for n := range open {
		note(n)
	}
	return true
}

// unreached returns the ways to avoid. The routing mesh to every task passes the tunnel if the ingress network does.
func (l *Loop) unreached(set model.AssignmentSet) map[gossip.Way]bool {
	lost := l.reach.losses()
	if len(lost) == 0 {
		return nil
	}
	out := map[gossip.Way]bool{}
	net, _ := netOf(set)
	for w := range lost {
		out[w] = true
		out[gossip.Way{Node: w.Node, Encrypted: w.Encrypted && !net.encrypted}] = true
	}
	return out
}

// unreachedNames returns the sorted names of the nodes that the plain or the encrypted data path has not reached for
// some seconds, and whether any packets arrive there. It leaves out nodes that seem to be down altogether.
func (l *Loop) unreachedNames(encrypted bool) (names []string, some bool) {
	for w, lost := range l.reach.losses() {
		n := l.cfg.Assigned().Nodes[w.Node]
		if w.Encrypted == encrypted && n.Status.State == model.NodeReady && time.Since(lost.since) >= reportAfter {
			names, some = append(names, n.Name()), some || !lost.all
		}
	}
	slices.Sort(names)
	return names, some
}

// Collect adds the metrics of the ways to other nodes.
func (l *Loop) Collect(s *metrics.Scrape) {
	for i, path := range []string{"vxlan", "wireguard"} {
		names, _ := l.unreachedNames(i == 1)
		s.Add(metrics.NodesUnreached, float64(len(names)), path)
	}
}

// reachFailures returns the failures that report unreached nodes.
func (l *Loop) reachFailures() (out []model.PartFailure) {
	const mostNames = 3
	var few []string
	for _, encrypted := range []bool{false, true} {
		names, some := l.unreachedNames(encrypted)
		if len(names) == 0 {
			continue
		}
		set := l.cfg.Assigned()
		to := strings.Join(names[:min(len(names), mostNames)], ", ")
		if len(names) > mostNames {
			to += fmt.Sprintf(" and %d more", len(names)-mostNames)
		}
		part, what := model.PartDataPath, fmt.Sprintf("VXLAN packets (%d/udp)", set.Cluster.DataPathPort)
		if net, _ := netOf(set); encrypted {
			what = fmt.Sprintf("WireGuard packets (%d/udp)", set.Cluster.Encryption.Port)
			if !net.encrypted {
				part = model.PartTunnelPath
			}
		}
		if some {
			what += " of some sizes"
		}
		why := fmt.Sprintf("%s to or from %s are lost", what, to)
		if 2*len(names) > otherReadyNodes(set) {
			out = append(out, model.PartFailure{Part: part, Why: why})
		} else {
			few = append(few, why)
		}
	}
	if len(few) > 0 {
		out = append(out, model.PartFailure{Part: model.PartSomePaths, Why: strings.Join(few, "; ")})
	}
	return out
}
