// Package outloop keeps the paths from and to outbound-only nodes. In a cluster without such nodes, it sleeps.
package outloop

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
	"github.com/swarmnet/swarmnet/overlay/outbound"
)

const (
	// reportEvery limits the writes to the managers' log that a flapping path causes.
	reportEvery = 2 * time.Second
	// idleAfter is the time without traffic after which a node probes seldom.
	idleAfter = 5 * time.Second
)

// Config connects a Loop to its node.
type Config struct {
	Device wireguard.Device
	Gossip *member.Member
	Logger *slog.Logger
}

// Node is the part of the agent that a Loop uses.
type Node struct {
	Report    func([]model.PeerPath)
	Connected func() bool   // reports whether the node has a session
	Entered   func() uint64 // returns a number that changes if the node has traffic for others
}

// Loop lets gossip use the tunnel. On a manager, it also publishes the endpoints of outbound-only nodes. On such a
// node, it probes and chooses the paths.
type Loop struct {
	Config
	node     Node
	wake     chan struct{}
	tunnel   tunnel
	sighted  map[model.NodeID]netip.AddrPort
	reported time.Time
	entered  uint64
	usedAt   time.Time // when entered last changed

	mu      sync.Mutex
	set     model.AssignmentSet // empty while there is nothing to do
	chooser outbound.Chooser
	paths   map[model.NodeID]model.PeerPath
}

// New returns a loop that reports the node's paths.
func New(cfg Config, node Node) *Loop {
	return &Loop{Config: cfg, node: node, wake: make(chan struct{}, 1)}
}

// Follow takes the node's assignments.
func (l *Loop) Follow(set model.AssignmentSet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set = model.AssignmentSet{}
	if !overlay.HasTunnel(set) {
		return
	}
	for _, n := range set.Nodes {
		if n.Description.OutboundOnly {
			l.set = set
			wake.Up(l.wake)
			return
		}
	}
}

// Paths returns the paths of an outbound-only node. The caller must not change them.
func (l *Loop) Paths() map[model.NodeID]model.PeerPath {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.paths
}

// WithNeighbours returns a set in which no node is down that answers on the LAN. When a home returns, the first node
// with a session hears that the others are down, although it has used their tasks all the time.
func (l *Loop) WithNeighbours(set model.AssignmentSet) model.AssignmentSet {
	for id, p := range l.Paths() {
		if n := set.Nodes[id]; p.Kind == model.PathLAN && n.Status.State == model.NodeDown {
			n.Status.State, set.Nodes = model.NodeDisconnected, maps.Clone(set.Nodes)
			set.Nodes[id] = n
		}
	}
	return set
}

// Run works until ctx ends.
func (l *Loop) Run(ctx context.Context) error {
	defer l.tunnel.close()
	for ctx.Err() == nil {
		l.mu.Lock()
		set := l.set
		l.mu.Unlock()
		if set.Self == "" {
			l.tunnel.close()
			select {
			case <-ctx.Done():
			case <-l.wake:
			}
			continue
		}
		pause := outbound.Tick
		if err := l.step(set); err != nil { // the fabric creates the tunnel, and reports its faults
			l.Logger.Debug("the paths of outbound-only nodes are not checked", "err", err)
		} else if !set.Nodes[set.Self].Description.OutboundOnly {
			pause = pulse.In(time.Second)
		}
		wake.Sleep(ctx, pause)
	}
	return nil
}

func (l *Loop) step(set model.AssignmentSet) error {
	if err := l.tunnel.follow(l.Device.NS); err != nil {
		return err
	}
	err := l.tunnel.lend(l.Gossip)
	switch self := set.Nodes[set.Self]; {
	case self.Description.OutboundOnly:
		return cmp.Or(l.steer(set), err)
	case self.Role == model.RoleManager:
		return cmp.Or(l.publish(set), err)
	}
	return err
}

// publish tells the outbound-only nodes from which endpoints this node hears them.
func (l *Loop) publish(set model.AssignmentSet) error {
	return l.Device.Steer(l.tunnel.conn, func(have outbound.Routes) (none outbound.Routes) {
		now := map[model.NodeID]netip.AddrPort{}
		for id, n := range set.Nodes {
			if at := have.Endpoints[overlay.TunnelAddr(n.Index)]; at.IsValid() {
				now[id] = at
			}
		}
		for _, nodes := range []map[model.NodeID]netip.AddrPort{l.sighted, now} {
			for id := range nodes {
				if now[id] != l.sighted[id] {
					l.Gossip.SetSighting(id, now[id])
				}
			}
		}
		l.sighted = now
		return none
	})
}

func (l *Loop) steer(set model.AssignmentSet) error {
	in := l.input(set)
	var probes []netip.Addr
	err := l.Device.Steer(l.tunnel.conn, func(have outbound.Routes) (changes outbound.Routes) {
		l.mu.Lock()
		defer l.mu.Unlock()
		in.Have = have
		changes, probes = l.chooser.Step(in)
		if changes.Port != 0 {
			l.Logger.Info("WireGuard changes its port, in case of a stale NAT entry", "port", changes.Port)
		}
		return changes
	})
	l.notePaths(set)
	// The chooser expects answers to its probes, even if the routes could not be changed.
	pingErr := l.tunnel.ping(probes, func(from netip.Addr, took time.Duration) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.chooser.Answered(from, took)
	})
	return cmp.Or(err, pingErr)
}

func (l *Loop) input(set model.AssignmentSet) outbound.Input {
	addr := func(id model.NodeID) netip.Addr { return overlay.TunnelAddr(set.Nodes[id].Index) }
	in := outbound.Input{Now: time.Now(), Sightings: map[outbound.Sighting]netip.AddrPort{}}
	if entered := l.node.Entered(); entered != l.entered {
		l.entered = entered
		l.usedAt = in.Now
	}
	in.Idle = in.Now.Sub(l.usedAt) >= idleAfter
	in.Connected = l.node.Connected()
	for id, n := range set.Nodes {
		node := outbound.Node{
			Addr: addr(id), Endpoint: netip.AddrPortFrom(n.Description.VTEP.Unmap(), set.Cluster.Encryption.Port),
			OutboundOnly: n.Description.OutboundOnly, Relay: n.Role == model.RoleManager, Since: n.Status.Since,
			Ready: n.Status.State == model.NodeReady, RoundTrip: n.Description.RoundTrip,
		}
		if id == set.Self {
			in.Self = node
		} else {
			in.Peers = append(in.Peers, node)
		}
	}
	slices.SortFunc(in.Peers, func(a, b outbound.Node) int { return a.Addr.Compare(b.Addr) })
	for s, at := range l.Gossip.Sightings() {
		in.Sightings[outbound.Sighting{Relay: addr(s.By), Node: addr(s.Of)}] = at
	}
	return in
}

// notePaths logs and reports the chosen paths.
func (l *Loop) notePaths(set model.AssignmentSet) {
	names, paths := map[netip.Addr]string{}, map[model.NodeID]model.PeerPath{}
	for _, n := range set.Nodes {
		names[overlay.TunnelAddr(n.Index)] = n.Name()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, n := range set.Nodes {
		if id == set.Self {
			continue
		}
		kind, via := l.chooser.Path(overlay.TunnelAddr(n.Index))
		p := model.PeerPath{Node: n.Name(), Kind: kind}
		if kind == model.PathRelayed {
			p.Via = names[via]
		}
		paths[id] = p
		if p != l.paths[id] {
			l.Logger.Info("the path to a node has changed", "path", p.String())
		}
	}
	l.paths = paths
	if time.Since(l.reported) >= reportEvery {
		l.reported = time.Now()
		l.node.Report(slices.SortedFunc(maps.Values(paths),
			func(a, b model.PeerPath) int { return cmp.Compare(a.String(), b.String()) }))
	}
}
