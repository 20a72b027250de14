package floating

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Contact is the evidence that a node's link works. If two running nodes do not hear each other on the LAN, the one
// with more evidence has the address.
type Contact uint8

const (
	untold  Contact = iota // by an older version
	silent                 // nothing arrives
	traffic                // packets arrive
	peers                  // a holder has a witness, or a candidate hears another
)

const (
	// contactFor is the time for which such evidence counts. A new holder has the benefit of the doubt for as long.
	contactFor = 3 * time.Second
	// Hung is the duration of a step after which the caller must withdraw the node's rows. Otherwise candidates would
	// leave the address to a daemon that answers pings, but no longer renews it.
	Hung = 5 * time.Second
)

func (e *Election) contact(now time.Time) Contact {
	recent := func(t time.Time) bool { return now.Sub(t) < contactFor }
	switch h, c := e.held, &e.candidate; {
	case h != nil && (recent(h.witnessAt) || recent(h.since)):
		return peers
	case now.Sub(c.peerAt) < 2*contactFor: // candidates ask in turn
		return peers
	case recent(e.receivedAt) && !recent(c.beatAt): // heartbeats are no sign of clients
		return traffic
	}
	return silent
}

// doubts reports whether the node has a reason to suspect its link.
func (e *Election) doubts(now time.Time) bool {
	if e.held != nil {
		return now.Sub(e.held.witnessAt) > silence
	}
	return now.Sub(e.candidate.missedAt) < Lifetime
}

func (e *Election) deaf(now time.Time) bool { return e.doubts(now) && e.contact(now) == silent }

// invite announces the address without taking it, if neither this candidate nor a holder receives anything. Clients
// send to the holder's MAC, so a sound link may be silent, too. If it is sound, their packets now arrive.
func (e *Election) invite(now time.Time, in *Input) {
	c, serves := &e.candidate, func(_ model.NodeID, r Row) bool { return r.Contact != silent }
	due := e.deaf(now) && in.able() && in.Received != 0 && now.Sub(c.invitedAt) >= contactFor
	if due && !in.liveHolder(serves) && in.Budget.Spend(now, 1, routine) {
		c.invitedAt = now
		e.emitEach(in, Frame{Kind: Announce})
	}
}

func (e *Election) noteReceived(now time.Time, in *Input) {
	if in.Received != e.received && in.Received != 0 && e.received != 0 {
		e.receivedAt = now
	}
	e.received = in.Received
}

// runs pings a node, and reports whether it has just answered. Gossip calls a node alive for seconds after its end.
func (e *Election) runs(now time.Time, in *Input, id model.NodeID) bool {
	if in.Nodes[id] == gossip.Dead {
		return false
	}
	e.ping = append(e.ping, id)
	return now.Sub(in.Pongs[id]) < silence
}

// runningHolder returns the row of a holder that runs and does not offer the address to this node, or no row.
func (e *Election) runningHolder(now time.Time, in *Input) (found Row) {
	for id, r := range in.Rows {
		if !r.State.Holds() || in.open(r) {
			continue
		}
		// On a LAN that passes no frames, one lost ping would make a second holder.
		trusted := !e.heardAny && in.Nodes[id] == gossip.Alive
		if (trusted || e.runs(now, in, id)) && r.Term > found.Term {
			found = r
		}
	}
	return found
}

// abstains reports whether a candidate leaves the address alone although nobody has answered its probes. It does while
// a holder runs. If its link is silent, it also does for a Lifetime afterwards, because that daemon may be restarting.
func (e *Election) abstains(now time.Time, in *Input, running Row) bool {
	c := &e.candidate
	if running.State.Holds() {
		c.missedAt, c.missedAgain = now, e.doubts(now)
	} else if !e.deaf(now) {
		return false
	}
	c.wait(now.Add(2*beatEvery), in) // other candidates get their turn, and so hear each other
	c.waitsFor, c.waitsForContact = running.MAC, !running.State.Holds()
	return true
}

// endAbstention lets a candidate ask again as soon as its reason to abstain is gone.
//
// Both reasons pass quickly if the holder has rebooted. That host answers pings before gossip has replaced its old row,
// although its kernel has lost the address. And for contactFor after its last heartbeat, every link seems silent.
func (e *Election) endAbstention(now time.Time, in *Input) {
	c := &e.candidate
	holderIsGone := !c.waitsFor.IsZero() && !in.isHolder(c.waitsFor)
	linkWorks := c.waitsForContact && !e.deaf(now)
	if holderIsGone || linkWorks {
		c.waitsFor, c.waitsForContact = model.MAC{}, false
		c.askAt = earlier(c.askAt, now.Add(in.stagger()))
	}
}

// isHolder reports whether the row of the node with a MAC says that it holds the address.
func (in *Input) isHolder(mac model.MAC) bool {
	for _, r := range in.Rows {
		if r.MAC == mac && r.State.Holds() {
			return true
		}
	}
	return false
}

// outdone reports whether a holder must yield to another that it knows only by gossip. It waits until the Contact of
// both rests on evidence.
func (e *Election) outdone(now time.Time, in *Input) bool {
	h := e.held
	better := in.liveHolder(func(id model.NodeID, r Row) bool {
		if rival := h.rivals[r.MAC]; rival != nil && now.Sub(rival.beatAt) < silence {
			return false // Frame.beats decides
		}
		newer := before(e.mem.Term, in.Self, r.Term, id)
		if r.Contact == untold { // it follows this rule
			return newer && !e.heardAny
		}
		order := cmp.Compare(r.Contact, e.contact(now))
		return (order > 0 || order == 0 && newer) && e.runs(now, in, id)
	})
	if !better || h.outdoneSince.IsZero() {
		h.outdoneSince = now
	}
	return now.Sub(h.outdoneSince) >= contactFor+silence
}
