package floating

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	// HandoverFor is the time for which a former holder gets the segments of its connections.
	HandoverFor = 10 * time.Minute
	// formerGrace is the time for which it still does while gossip calls it dead, because its daemon may be restarting.
	formerGrace = 20 * time.Second
	// rowGrace is the time for which it does while its row is missing, as after a restart of its daemon or of this one.
	rowGrace = 10 * time.Second
)

// Want is the desired state of the kernel for one address. The zero value means nothing.
//
// Holders form a chain by their terms. Each passes the TCP segments of unknown connections to the one before it, and
// the last resets them. Terms only fall along the chain, so it has no loop.
type Want struct {
	IPs  []netip.Addr
	Link int  // index
	Hold bool // otherwise the node is a former holder
	// Routed is set if a provider routes the addresses. They need no rules.
	Routed bool
	// Former has the own addresses of the next node in the chain. It is empty at the chain's end.
	Former []netip.Addr
	// From has the MACs of the nodes that may pass segments to a former holder, in the order of their ids.
	From []model.MAC
}

// Equal reports whether two states are the same.
func (w Want) Equal(o Want) bool {
	sameLists := slices.Equal(w.IPs, o.IPs) && slices.Equal(w.Former, o.Former) && slices.Equal(w.From, o.From)
	w.IPs, w.Former, w.From = nil, nil, nil
	o.IPs, o.Former, o.From = nil, nil, nil
	return sameLists && ordered.EqualFields(&w, &o)
}

// Lifetime returns the time for which the kernel keeps the addresses without a renewal.
func (w Want) Lifetime() time.Duration {
	if w.Routed {
		return routedLifetime
	}
	return Lifetime
}

// before orders the holders of an address.
func before(term uint64, node model.NodeID, otherTerm uint64, other model.NodeID) bool {
	return term < otherTerm || term == otherTerm && node < other
}

func (e *Election) want(now time.Time, in *Input) Want {
	if in.Link.Index == 0 || e.held == nil && e.mem.Released.IsZero() {
		e.mem.Former = [2]netip.Addr{}
		return Want{}
	}
	w := Want{IPs: in.Address.Spec.IPs, Link: in.Link.Index, Hold: e.held != nil}
	var former model.NodeID
	for _, id := range slices.Sorted(maps.Keys(in.Rows)) {
		r := in.Rows[id]
		if r.State == None {
			continue
		}
		if !w.Hold {
			w.From = append(w.From, r.MAC)
		}
		if pair(r.Own) == e.mem.Former {
			e.formerSeen = now
		}
		if e.gone(now, id, r) {
			continue
		}
		if before(r.Term, id, e.mem.Term, in.Self) && before(in.Rows[former].Term, former, r.Term, id) {
			former, w.Former = id, r.Own
		}
	}
	missing := e.mem.Former[0].IsValid() && e.formerSeen.Before(now)
	if missing && now.Sub(e.formerSeen) < rowGrace {
		w.Former = slices.DeleteFunc(slices.Clone(e.mem.Former[:]), func(a netip.Addr) bool { return !a.IsValid() })
	} else {
		e.mem.Former, e.formerSeen = pair(w.Former), now
	}
	return w
}

// gone reports whether the node of a row carries no connections any more. A holder that gossip calls dead has lost its
// power, unless its kernel has answered since the takeover, or may still do so.
func (e *Election) gone(now time.Time, id model.NodeID, r Row) bool {
	since, dead := e.deadSince[id]
	if !dead || !r.State.Holds() {
		return dead && now.Sub(since) >= formerGrace
	}
	h := e.held
	if h == nil {
		return true
	}
	answered := r.MAC == h.dismissed && now.Sub(h.dismissedAt) < formerGrace
	return !answered && now.Sub(h.since) >= reportAfter
}

func pair(own []netip.Addr) (p [2]netip.Addr) {
	copy(p[:], own)
	return p
}

// noteDead notes since when gossip calls the nodes with a row dead.
func (e *Election) noteDead(now time.Time, in *Input) {
	maps.DeleteFunc(e.deadSince, func(id model.NodeID, _ time.Time) bool { return in.Nodes[id] != gossip.Dead })
	for id := range in.Rows {
		if _, noted := e.deadSince[id]; !noted && in.Nodes[id] == gossip.Dead {
			if e.deadSince == nil {
				e.deadSince = map[model.NodeID]time.Time{}
			}
			e.deadSince[id] = now
		}
	}
}
