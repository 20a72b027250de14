package pathmtu

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet"
)

const (
	// CheckEvery is the interval at which a path is checked.
	CheckEvery = 20 * time.Second
	// RaiseEvery is the interval of a full search on a path that drops large packets, because its MTU may have
	// increased (PMTU_RAISE_TIMER of RFC 8899). Every check notices if the path accepts all sizes again.
	RaiseEvery = 10 * time.Minute
)

// Table has the measured MTUs of the paths to other nodes. The zero Table is empty.
type Table struct {
	ways map[swarmnet.NodeID]way
}

type way struct {
	vtep     netip.Addr
	size     int // 0: there has never been a reply
	checked  time.Time
	searched time.Time
}

// Due returns the peers to check now.
func (t *Table) Due(peers []Peer, now time.Time) []Peer {
	var out []Peer
	for _, p := range peers {
		if w, ok := t.ways[p.Node]; !ok || w.vtep != p.VTEP || now.Sub(w.checked) >= CheckEvery {
			out = append(out, p)
		}
	}
	return out
}

// Recheck makes a node's path due.
func (t *Table) Recheck(n swarmnet.NodeID) {
	if w, ok := t.ways[n]; ok {
		w.checked = time.Time{}
		t.ways[n] = w
	}
}

// Last returns the previous result for a peer, or 0 if a full search is due.
func (t *Table) Last(p Peer, now time.Time) int {
	w := t.ways[p.Node]
	if w.vtep != p.VTEP || now.Sub(w.searched) >= RaiseEvery {
		return 0
	}
	return w.size
}

// Note stores a result. If size is 0, there was no reply, and the previous result stays.
func (t *Table) Note(p Peer, size int, now time.Time) {
	w := t.ways[p.Node]
	if w.vtep != p.VTEP {
		w = way{vtep: p.VTEP}
	}
	if size > 0 && (size != w.size || now.Sub(w.searched) >= RaiseEvery) {
		w.size, w.searched = size, now
	}
	w.checked = now
	if t.ways == nil {
		t.ways = map[swarmnet.NodeID]way{}
	}
	t.ways[p.Node] = w
}

// MTU returns the smallest MTU of the paths to peers, or 0 if none is known. It removes other nodes from the table.
func (t *Table) MTU(peers []Peer) int {
	kept, least := map[swarmnet.NodeID]way{}, 0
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
