package outbound

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// Tick is the time between two steps.
	Tick = 400 * time.Millisecond
	// perTick is the number of peers that a step probes, besides relays and paths that have just missed an answer.
	perTick = 64
	// An idle node probes one peer in idleTicks steps.
	idleTicks = 3
	// alertFor is the time after a change for which even an idle node probes a peer in each step.
	alertFor = 15 * time.Second
)

// Chooser decides from the answers to probes. The zero value is ready to use.
type Chooser struct {
	peers map[netip.Addr]*peer
	steps int
	ports portChooser
}

// Answered notes an answer to a probe, and its round trip.
func (c *Chooser) Answered(from netip.Addr, took time.Duration) {
	if p := c.peers[Routed(from)]; p != nil {
		p.answered(from, took)
	}
}

// Path returns the path to a node, and the peer that gets its packets.
func (c *Chooser) Path(to netip.Addr) (model.PathKind, netip.Addr) {
	switch p := c.peers[to]; {
	case p == nil || !p.reachable():
		return model.PathUnreachable, netip.Addr{}
	case p.isRelayed():
		return model.PathRelayed, p.via
	case p.onLAN:
		return model.PathLAN, to
	}
	return model.PathDirect, to
}

// Step returns the changes of the device, and the addresses to probe after them.
func (c *Chooser) Step(in Input) (changes Routes, probes []netip.Addr) {
	peers := c.follow(in)
	var relays []netip.Addr
	stuck := false
	for _, p := range peers {
		if p.Relay && p.up() {
			relays = append(relays, p.Addr)
		}
		stuck = stuck || in.Connected && p.Ready && !p.OutboundOnly && !p.up()
	}
	changes = NewRoutes()
	changes.Port = c.ports.step(in, stuck)
	c.steps++
	for i, p := range peers {
		wrongKind := p.OutboundOnly && p.up() == p.isRelayed() // a relay is used exactly while the direct path is down
		relayLost := p.isRelayed() && !slices.Contains(relays, p.via)
		if wrongKind || relayLost {
			p.reroute(in, relays)
		}
		if changes.Port != 0 || p.overdue(in.Now) {
			p.alert(in.Now)
		}
		if p.dial(in, relays) {
			changes.Endpoints[p.Addr] = p.dialed
		}
		resting := in.Idle && in.Now.After(p.alertUntil)
		inTurn := (i+c.steps)%(1+(len(peers)-1)/perTick) == 0
		switch {
		case p.doubtful(), !resting && (p.Relay || inTurn):
			probes = append(probes, p.probe(in, relays)...)
		case resting && c.steps%(idleTicks*len(peers)) == idleTicks*i:
			probes = append(probes, p.probeAtRest(in, relays)...)
		}
		if p.OutboundOnly && p.via != in.Have.Via[p.Addr] {
			changes.Via[p.Addr] = p.via
		}
	}
	return changes, probes
}

// follow returns the peers that the device has. After a restart, its paths count as working.
func (c *Chooser) follow(in Input) (out []*peer) {
	if c.peers == nil {
		c.peers = map[netip.Addr]*peer{}
	}
	maps.DeleteFunc(c.peers, func(a netip.Addr, _ *peer) bool { _, ok := in.Have.Endpoints[a]; return !ok })
	for _, n := range in.Peers {
		at, ok := in.Have.Endpoints[n.Addr]
		if !ok {
			continue
		}
		p := c.peers[n.Addr]
		if p == nil || p.OutboundOnly != n.OutboundOnly {
			p = newPeer(in, n)
			c.peers[n.Addr] = p
		}
		p.Node = n
		p.onLAN = n.OutboundOnly && at == n.Endpoint && nearby(in.Self.Endpoint.Addr(), at.Addr())
		out = append(out, p)
	}
	return out
}

// nearby reports whether an address that is reached without translation is on the LAN of self.
func nearby(self, other netip.Addr) bool {
	return other.IsPrivate() || self.Is6() && netip.PrefixFrom(self, 64).Contains(other)
}
