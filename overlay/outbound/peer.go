package outbound

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// A path is lost after so many probes without any answer. Late answers count, so a slow path is not lost.
	lostAfter = 3
	// unconfirmed is the count with which a new relay begins: it is not trusted before its first answer.
	unconfirmed = lostAfter + 1
	// After so many, a peer gets a new session: it may have lost its own, which WireGuard notices only after 15 s.
	firstRedial, lastRedial = 4, 9
	// Two homes try to reach each other for punchFor after a change, and then by the clock every punchEvery. A router
	// that has tracked the other's packet too early needs the pause to forget it.
	punchFor, punchEvery = 20 * time.Second, 4 * time.Minute
)

// probes counts the probes of a path since its last answer.
type probes struct {
	missed  int
	excused int // further probes that do not count, because no answer can have arrived yet
}

func (p *probes) send() {
	if p.excused > 0 {
		p.excused--
		return
	}
	p.missed++
}

// peer is the state of the paths to one node.
type peer struct {
	Node
	direct, relayed probes
	roundTrip       time.Duration
	via             netip.Addr
	onLAN           bool
	sessions        [2]int64 // of both nodes with their managers
	candidate       netip.AddrPort
	dialed          netip.AddrPort
	punchUntil      time.Time
	alertUntil      time.Time
	askedAt         time.Time // of an unanswered probe at rest, on a path that worked
}

func newPeer(in Input, n Node) *peer {
	p := &peer{via: n.Addr, roundTrip: in.Self.RoundTrip + n.RoundTrip}
	p.direct.excused = p.ticks(2) // for WireGuard's handshake and a probe
	p.relayed.excused = p.ticks(2)
	if via := in.Have.Via[n.Addr]; n.OutboundOnly && via != n.Addr {
		p.via = via
		p.direct.missed = firstRedial
	}
	return p
}

// ticks returns the number of whole steps in some round trips.
func (p *peer) ticks(roundTrips time.Duration) int { return int(roundTrips * p.roundTrip / Tick) }

func (p *peer) up() bool            { return p.direct.missed < lostAfter }
func (p *peer) isRelayed() bool     { return p.via != p.Addr }
func (p *peer) alert(now time.Time) { p.alertUntil = now.Add(alertFor) }

// reachable reports whether the chosen path works.
func (p *peer) reachable() bool {
	if p.isRelayed() {
		return p.relayed.missed <= lostAfter
	}
	return p.direct.missed <= lostAfter
}

// doubtful reports whether a path has missed an answer, and is not given up yet.
func (p *peer) doubtful() bool {
	awaitsAnswer := p.direct.missed <= lastRedial || p.direct.excused > 0
	direct := p.direct.missed > 0 && awaitsAnswer
	relayed := p.isRelayed() && 0 < p.relayed.missed && p.relayed.missed <= lostAfter
	return direct || relayed
}

// overdue reports whether a probe at rest is lost. Nobody waits for the path, so it gets the longest round trip.
func (p *peer) overdue(now time.Time) bool {
	return !p.askedAt.IsZero() && now.Sub(p.askedAt) > model.MaxRoundTrip
}

func (p *peer) answered(from netip.Addr, took time.Duration) {
	p.roundTrip = min(took, 2*model.MaxRoundTrip)
	p.askedAt = time.Time{}
	if p.OutboundOnly && from == p.Addr {
		p.relayed = probes{excused: p.ticks(1)}
	} else {
		p.direct = probes{excused: p.ticks(1)}
	}
}

// reroute chooses the direct path if it works, and otherwise the next relay. The first one depends on the pair, which
// spreads the load.
func (p *peer) reroute(in Input, relays []netip.Addr) {
	if p.reachable() {
		p.alert(in.Now)
	}
	switch i := slices.Index(relays, p.via); {
	case p.up() || len(relays) == 0:
		p.via = p.Addr
	case i >= 0:
		p.via = relays[(i+1)%len(relays)]
	default:
		p.via = relays[int(in.Self.Addr.As4()[3]+p.Addr.As4()[3])%len(relays)]
	}
	p.relayed = probes{missed: unconfirmed, excused: p.ticks(1)}
}

// targets returns the addresses to probe. A relay is judged for each peer, because the peer may have lost it.
func (p *peer) targets() []netip.Addr {
	switch {
	case !p.OutboundOnly:
		return []netip.Addr{p.Addr}
	case !p.isRelayed():
		return []netip.Addr{Pinned(p.Addr)}
	}
	return []netip.Addr{Pinned(p.Addr), p.Addr}
}

// probe counts a probe of each path, and returns their addresses.
func (p *peer) probe(in Input, relays []netip.Addr) []netip.Addr {
	p.askedAt = time.Time{}
	relayFailed := p.relayed.missed == lostAfter || p.relayed.missed > 2*lostAfter
	if p.isRelayed() && relayFailed {
		p.reroute(in, relays)
	}
	if p.isRelayed() {
		p.relayed.send()
	}
	p.direct.send()
	return p.targets()
}

// probeAtRest returns the addresses for a single probe, which does not count.
func (p *peer) probeAtRest(in Input, relays []netip.Addr) []netip.Addr {
	switch {
	case !p.reachable() && p.isRelayed():
		p.reroute(in, relays)
	case p.reachable() && p.askedAt.IsZero():
		p.askedAt = in.Now
	}
	return p.targets()
}

// dial reports whether the peer needs a new session, with p.dialed.
func (p *peer) dial(in Input, relays []netip.Addr) bool {
	at := candidate(in, p.Node, relays)
	sessions := [2]int64{in.Self.Since.UnixNano(), p.Since.UnixNano()}
	changed := at != p.candidate || sessions != p.sessions // a new session shows that a node is back
	if changed {
		p.alert(in.Now)
	}
	if p.up() || changed {
		p.direct.missed = min(p.direct.missed, firstRedial)
		p.punchUntil = in.Now.Add(punchFor + 4*p.roundTrip)
	}
	p.candidate = at
	p.sessions = sessions
	punching := !in.Now.After(p.punchUntil) || in.Now.Sub(in.Now.Truncate(punchEvery)) <= punchFor
	if at != p.Endpoint && !punching {
		at = netip.AddrPort{}
	}
	missed := p.direct.missed
	moved := missed > firstRedial && at != p.dialed
	switch {
	case missed == firstRedial, moved && at.IsValid():
		p.direct = probes{missed: firstRedial + 1, excused: p.handshakeTicks()}
		// Handshakes that cross on a slow line cancel each other, so one end makes its last attempt later.
		if p.OutboundOnly && in.Self.Addr.Less(p.Addr) {
			p.direct.excused += p.ticks(2)
		}
	case missed == lastRedial:
		p.direct = probes{missed: lastRedial + 1, excused: p.handshakeTicks()}
	case !moved:
		return false
	}
	p.dialed = at
	return true
}

// handshakeTicks returns the probes that do not count after a redial: that of this step, and those until the handshake
// and an answer can have passed.
func (p *peer) handshakeTicks() int { return 1 + p.ticks(2) }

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
