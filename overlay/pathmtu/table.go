package pathmtu

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// CheckEvery is the interval at which a path is checked. With more than four peers, the paths take turns.
	CheckEvery = 20 * time.Second
	// RaiseEvery is the interval of a full search on a path that drops large packets, because its MTU may have
	// increased (PMTU_RAISE_TIMER of RFC 8899). Every check notices if the path accepts all sizes again.
	RaiseEvery = 10 * time.Minute
	// few is the most paths that are checked within CheckEvery, and searched in full within RaiseEvery.
	few = 4
	// mostUrgent is the most new or suspect paths that are due at a time.
	mostUrgent = 32
)

// Table has the measured MTUs of the paths to other nodes. The zero Table is empty.
type Table struct {
	// Every replaces CheckEvery if it is longer.
	Every time.Duration

	ways map[model.NodeID]way
	// checked and searched are the times of the last regular turn and of the last full search.
	checked, searched time.Time
	skip              int // urgent paths that have had their turn
	behind            bool
}

type way struct {
	vtep     netip.Addr
	size     int // 0: there has never been a reply
	checked  time.Time
	searched time.Time
	outdated bool // another path of the same size has become wider
}

// Due returns the peers to check now. Their number does not grow with that of the peers.
func (t *Table) Due(peers []Peer, now time.Time) []Peer {
	var urgent, old []Peer
	for _, p := range peers {
		switch w, ok := t.ways[p.Node]; {
		case !ok || w.vtep != p.VTEP || w.checked.IsZero():
			urgent = append(urgent, p)
		case now.Sub(w.checked) >= t.every():
			old = append(old, p)
		}
	}
	t.behind = len(urgent) > mostUrgent
	if t.behind {
		t.skip = (t.skip + mostUrgent) % len(urgent) // paths that cannot be probed must not hold up the others
		urgent = slices.Concat(urgent[t.skip:], urgent[:t.skip])[:mostUrgent]
	}
	if len(peers) > few {
		old = t.inTurn(old, now)
	}
	return append(old, urgent...)
}

func (t *Table) every() time.Duration { return max(t.Every, CheckEvery) }

// inTurn returns the path that has waited longest, and the same among the narrowest paths, which set the node's MTU.
func (t *Table) inTurn(old []Peer, now time.Time) []Peer {
	if len(old) == 0 || now.Sub(t.checked) < 2*t.every()/few {
		return nil
	}
	t.checked = now
	age := func(a, b Peer) int { return t.ways[a.Node].checked.Compare(t.ways[b.Node].checked) }
	width := func(p Peer) int { return cmp.Or(t.ways[p.Node].size, math.MaxInt) }
	narrowest := slices.MinFunc(old, func(a, b Peer) int { return cmp.Or(cmp.Compare(width(a), width(b)), age(a, b)) })
	return slices.Compact([]Peer{slices.MinFunc(old, age), narrowest})
}

// Behind reports whether the last call of Due has left out paths that are new or suspect.
func (t *Table) Behind() bool { return t.behind }

// Recheck makes a node's path due.
func (t *Table) Recheck(n model.NodeID) {
	if w, ok := t.ways[n]; ok {
		w.checked = time.Time{}
		t.ways[n] = w
	}
}

// Last returns the previous result for a peer, or 0 if a full search is due.
func (t *Table) Last(p Peer, now time.Time) int {
	w := t.ways[p.Node]
	if w.vtep != p.VTEP || t.searchDue(w, now) {
		return 0
	}
	return w.size
}

func (t *Table) searchDue(w way, now time.Time) bool {
	inTurn := len(t.ways) <= few || now.Sub(t.searched) >= RaiseEvery/few
	return w.outdated || now.Sub(w.searched) >= RaiseEvery && inTurn
}

// Note stores a result. If size is 0, there was no reply, and the previous result stays.
func (t *Table) Note(p Peer, size int, now time.Time) {
	w := t.ways[p.Node]
	if w.vtep != p.VTEP {
		w = way{vtep: p.VTEP}
	}
	if w.size > 0 && size > w.size && !w.outdated { // paths of one size probably share their narrow link
		for n, other := range t.ways {
			if other.size == w.size {
				other.checked, other.outdated = time.Time{}, true
				t.ways[n] = other
			}
		}
	}
	if size > 0 && (size != w.size || t.searchDue(w, now)) {
		w.size, w.searched, w.outdated, t.searched = size, now, false, now
	}
	w.checked = now
	if t.ways == nil {
		t.ways = map[model.NodeID]way{}
	}
	t.ways[p.Node] = w
}

// MTU returns the smallest MTU of the paths to peers, or 0 if none is known. It removes other nodes from the table.
func (t *Table) MTU(peers []Peer) int {
	kept, least := map[model.NodeID]way{}, 0
	for _, p := range peers {
		w, ok := t.ways[p.Node]
		if !ok || w.vtep != p.VTEP {
			continue
		}
		kept[p.Node] = w
		if w.size > 0 && (least == 0 || w.size < least) {
			least = w.size
		}
	}
	t.ways = kept
	return least
}
