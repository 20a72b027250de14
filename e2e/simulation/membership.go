package simulation

import (
	"math"
	"time"
)

// These delays model memberlist. The first two grow with the logarithm of the cluster's size above ten nodes.
const (
	deadFirst, deadLast     = 2500 * time.Millisecond, 4 * time.Second
	rejoinFirst, rejoinLast = 100 * time.Millisecond, 2300 * time.Millisecond
)

// notice is the scheduled moment at which two daemons detect whether they can reach each other.
type notice struct {
	talks bool
	lives [2]int
	at    time.Duration
}

// memberships lets each pair of daemons detect after a delay whether they can reach each other.
func (w *World) memberships() {
	if w.regroups {
		return
	}
	w.regroups = true
	w.after(w.perNode(100*time.Microsecond), func() { // once for many calls
		w.regroups = false
		for i, a := range w.nodes {
			for _, b := range w.nodes[:i] {
				w.membership(a, b)
			}
		}
	})
}

func (w *World) membership(a, b *node) {
	now, lives, coming := w.talks(a, b), [2]int{a.life, b.life}, &w.link(a, b).notice
	says := func(of, about *node) bool { return of.daemon == nil || of.daemon.gossip.others[about.at].alive == now }
	isKnown := says(a, b) && says(b, a)
	isScheduled := coming.talks == now && coming.lives == lives && coming.at > w.now
	if isKnown || isScheduled {
		return
	}
	d := time.Duration(float64(w.between(deadFirst, deadLast)) * max(1, math.Log10(float64(len(w.nodes)))))
	if now {
		d = w.between(rejoinFirst, rejoinLast)
	}
	*coming = notice{now, lives, w.now + d}
	w.after(d, func() {
		lists := func(of, about *node) bool { return of.daemon.gossip.others[about.at].listed }
		// The end of a peer that is already unreachable does not restart its detection.
		restarted := func(n *node, life int) bool { return n.daemon != nil && n.life != life }
		outdated := w.talks(a, b) != now || restarted(a, lives[0]) || restarted(b, lives[1])
		if outdated {
			return
		}
		if now && !(lists(a, b) && lists(b, a)) { // a member accepts only the nodes of its assignments
			return
		}
		for _, pair := range [][2]*node{{a, b}, {b, a}} {
			if of, about := pair[0], pair[1]; of.daemon != nil {
				of.daemon.gossip.note(about, now)
			}
		}
	})
}
