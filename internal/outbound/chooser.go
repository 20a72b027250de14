package outbound

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
)

const (
	// Tick is the time between two steps.
	Tick = 400 * time.Millisecond
	// A path is lost after so many probes without any answer. Late answers count, so a slow path is not lost.
	lostAfter = 3
	// After so many, a peer gets a new session: it may have lost its own, which WireGuard notices only after 15 s.
	firstRedial, lastRedial = 4, 9
	// perTick is the number of peers that a step probes, besides relays and paths that have just missed an answer.
	perTick = 64
	// Two homes try to reach each other for punchFor after a change, and then by the clock every punchEvery. A router
	// that has tracked the other's packet too early needs the pause to forget it.
	punchFor, punchEvery = 20 * time.Second, 4 * time.Minute
)

// Chooser decides from the answers to probes. The zero value is ready to use.
type Chooser struct {
	peers map[netip.Addr]*peer
	steps int
}

type peer struct {
	Node
	direct, relayed int // probes since the last answer
	via             netip.Addr
	onLAN           bool
	sessions        [2]int64 // of both nodes with their managers
	candidate       netip.AddrPort
	dialed          netip.AddrPort
	punchUntil      time.Time
}

func (p *peer) up() bool { return p.direct < lostAfter }

// Answered notes an answer to a probe.
func (c *Chooser) Answered(from netip.Addr) {
	switch p := c.peers[Routed(from)]; {
	case p == nil:
	case p.OutboundOnly && from == p.Addr:
		p.relayed = 0
	default:
		p.direct = 0
	}
}

// Path returns the path to a node, and the peer that gets its packets.
func (c *Chooser) Path(to netip.Addr) (swarmnet.PathKind, netip.Addr) {
	switch p := c.peers[to]; {
	case p == nil:
	case p.via == to && p.direct <= lostAfter && p.onLAN:
		return swarmnet.PathLAN, to
	case p.via == to && p.direct <= lostAfter:
		return swarmnet.PathDirect, to
	case p.via != to && p.relayed <= lostAfter:
		return swarmnet.PathRelayed, p.via
	}
	return swarmnet.PathUnreachable, netip.Addr{}
}

// Step returns the changes of the device, and the addresses to probe after them.
func (c *Chooser) Step(in Input) (changes Routes, probes []netip.Addr) {
	peers := c.follow(in)
	var relays []netip.Addr
	for _, p := range peers {
		if p.Relay && p.up() {
			relays = append(relays, p.Addr)
		}
	}
	changes = NewRoutes()
	c.steps++
	for i, p := range peers {
		if p.OutboundOnly && p.up() != (p.via == p.Addr) || p.via != p.Addr && !slices.Contains(relays, p.via) {
			p.reroute(in.Self.Addr, relays)
		}
		doubtful := 0 < p.direct && p.direct <= firstRedial ||
			p.via != p.Addr && 0 < p.relayed && p.relayed <= lostAfter
		if p.Relay || doubtful || (i+c.steps)%(1+(len(peers)-1)/perTick) == 0 {
			if p.dial(in, relays) {
				changes.Endpoints[p.Addr] = p.dialed
			}
			probes = append(probes, p.probe(in.Self.Addr, relays)...)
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
			p = &peer{via: n.Addr}
			if via := in.Have.Via[n.Addr]; n.OutboundOnly && via != n.Addr {
				p.via, p.direct = via, firstRedial
			}
			c.peers[n.Addr] = p
		}
		p.Node, p.onLAN = n, n.OutboundOnly && at == n.Endpoint && nearby(in.Self.Endpoint.Addr(), at.Addr())
		out = append(out, p)
	}
	return out
}

// nearby reports whether an address that is reached without translation is on the LAN of self.
func nearby(self, other netip.Addr) bool {
	return other.IsPrivate() || self.Is6() && netip.PrefixFrom(self, 64).Contains(other)
}

// reroute chooses the direct path if it works, and otherwise the next relay. The first one depends on the pair, which
// spreads the load.
func (p *peer) reroute(self netip.Addr, relays []netip.Addr) {
	switch i := slices.Index(relays, p.via); {
	case p.up() || len(relays) == 0:
		p.via = p.Addr
	case i >= 0:
		p.via = relays[(i+1)%len(relays)]
	default:
		p.via = relays[int(self.As4()[3]+p.Addr.As4()[3])%len(relays)]
	}
	p.relayed = lostAfter + 1
}

// probe returns the addresses to probe. A relay is judged for each peer, because the peer may have lost it.
func (p *peer) probe(self netip.Addr, relays []netip.Addr) []netip.Addr {
	defer func() { p.direct++ }()
	switch {
	case !p.OutboundOnly:
		return []netip.Addr{p.Addr}
	case p.via == p.Addr:
		return []netip.Addr{Pinned(p.Addr)}
	case p.relayed == lostAfter || p.relayed > 2*lostAfter:
		p.reroute(self, relays)
	}
	p.relayed++
	return []netip.Addr{Pinned(p.Addr), p.Addr}
}

// dial reports whether the peer needs a new session, with p.dialed.
func (p *peer) dial(in Input, relays []netip.Addr) bool {
	at, sessions := candidate(in, p.Node, relays), [2]int64{in.Self.Since.UnixNano(), p.Since.UnixNano()}
	if p.up() || at != p.candidate || sessions != p.sessions { // a new session shows that a node is back
		p.direct, p.punchUntil = min(p.direct, firstRedial), in.Now.Add(punchFor)
	}
	p.candidate, p.sessions = at, sessions
	if at != p.Endpoint && in.Now.After(p.punchUntil) && in.Now.Sub(in.Now.Truncate(punchEvery)) > punchFor {
		at = netip.AddrPort{}
	}
	due := p.direct == firstRedial || p.direct == lastRedial || p.direct > firstRedial && at != p.dialed
	if due {
		p.dialed = at
	}
	return due
}

// candidate returns the endpoint for a direct path. It is the advertised one, unless a relay hears the two nodes from
// different addresses.
func candidate(in Input, to Node, relays []netip.Addr) netip.AddrPort {
	for _, r := range relays {
		own, its := in.Sightings[Sighting{r, in.Self.Addr}], in.Sightings[Sighting{r, to.Addr}]
		if own.IsValid() && own.Addr() == its.Addr() {
			break
		}
		if own.IsValid() && its.IsValid() {
			return its
		}
	}
	return to.Endpoint
}
