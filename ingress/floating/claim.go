package floating

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// A candidate that is better than the holder says so in its row. The holder then offers it the address, as in a move.
// A node that is only as good never claims, so the address does not return.

const (
	// settle is the time for which a claimant must be fitter. Nodes notice a common fault up to 2 s apart.
	settle = 3 * time.Second
	// warmUp is the further time that a new daemon needs to find its own faults.
	warmUp = 2 * time.Second
	// mostClaims is the number of claims from which only a better candidate adds one.
	mostClaims = 3
)

// betterIn reports whether a node is better than another in any respect.
func (r Row) betterIn(o Row) bool {
	return o.Contact != untold && r.Contact > o.Contact || r.Fitness.exceeds(o.Fitness)
}

// confirmed returns the row of a holder, in which a missing session counts only if the managers have marked the node
// down. That takes a quorum, so neither a lost quorum nor a manager's restart moves the address.
func (in *Input) confirmed(holder model.NodeID) Row {
	r := in.Rows[holder]
	r.Fitness.NoSession = r.Fitness.NoSession && in.Members[holder].Status.State == model.NodeDown
	return r
}

// claim decides whether a candidate claims the address.
func (e *Election) claim(now time.Time, in *Input) {
	c, own := &e.candidate, Row{Contact: e.contact(now), Fitness: in.Fitness}
	better, claims := false, 0
	for id, r := range in.Rows {
		switch {
		case in.Nodes[id] != gossip.Alive:
		case r.State.Holds() && own.betterIn(in.confirmed(id)):
			better = better || r.Fitness.Leaving || now.Sub(e.begun) >= warmUp
		case r.Claims && !own.betterIn(r):
			claims++
		}
	}
	switch {
	case !better || !in.able() || now.Sub(e.failedAt) < failurePause:
		c.claims, c.claimAt = false, time.Time{}
		return
	case c.claimAt.IsZero():
		c.claimAt = now.Add(in.stagger())
	}
	c.claims = c.claims || claims < mostClaims && !now.Before(c.claimAt)
}

// claimant is a holder's record of a better candidate.
type claimant struct {
	mac              model.MAC
	since, witnessAt time.Time
}

// successor returns the claimant to which the holder offers the address, or "".
func (e *Election) successor(now time.Time, in *Input) (best model.NodeID) {
	h, own := e.held, Row{Contact: e.contact(now), Fitness: in.Fitness}
	was := h.claimants
	h.claimants = map[model.NodeID]*claimant{}
	var soon []Fitness // of the claimants that will be due in a moment
	for _, id := range slices.Sorted(maps.Keys(in.Rows)) {
		r, c := in.Rows[id], was[id]
		if !r.Claims || in.Nodes[id] != gossip.Alive || !r.betterIn(own) {
			continue
		}
		if c == nil {
			c = &claimant{mac: r.MAC, since: now}
		}
		h.claimants[id] = c
		due := now.Sub(c.since) >= silence // a claimant that hears the holder has witnessed it by then
		if r.Contact <= own.Contact {
			linked := now.Sub(c.witnessAt) < reportAfter || r.Contact == traffic && own.Contact == traffic
			stopgap := e.Takeovers > 0 && c.since.Sub(h.since) < settle // this node was only the quickest
			due = linked && (own.Fitness.Leaving || stopgap && due || now.Sub(c.since) >= settle)
			if linked && stopgap && !due {
				soon = append(soon, r.Fitness)
			}
		}
		// A standing offer is not passed on, because two nodes might take it.
		if due && (best == "" || id == h.offerTo || best != h.offerTo && r.Fitness.exceeds(in.Rows[best].Fitness)) {
			best = id
		}
	}
	// A short wait for a fitter claimant saves a second handover.
	fitter := func(f Fitness) bool { return f.exceeds(in.Rows[best].Fitness) }
	canWait := best != h.offerTo && in.Rows[best].Contact <= own.Contact
	if canWait && slices.ContainsFunc(soon, fitter) {
		return ""
	}
	return best
}
