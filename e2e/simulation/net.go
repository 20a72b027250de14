package simulation

import (
	"slices"
	"time"
)

// link is the network path from one machine to another.
type link struct {
	up    bool          // packets arrive, in both directions
	since time.Duration // time of the last change of up
	cuts  int           // the number of faults that interrupt it
	// blocks is the number of firewalls that drop the connections to the other machine's API. That one's own
	// connections, the gossip and the tasks' traffic pass.
	blocks int
	notice notice
}

func (w *World) link(a, b *node) *link { return &w.links[a.at][b.at] }

// reaches reports whether packets from one machine arrive at the other.
func (w *World) reaches(a, b *node) bool {
	isLoopback := a == b && a.on
	return isLoopback || w.link(a, b).up
}

// talks reports whether both daemons run and can reach each other.
func (w *World) talks(a, b *node) bool {
	return a.daemon != nil && b.daemon != nil && w.reaches(a, b)
}

// calls reports whether one daemon can call the API of another.
func (w *World) calls(a, b *node) bool { return w.talks(a, b) && w.link(a, b).blocks == 0 }

// relink updates all links and their users. It is called after every change of a link, a machine or a daemon.
func (w *World) relink() {
	if w.bulk {
		return
	}
	w.relinked = w.now
	for i, a := range w.nodes {
		for j, b := range w.nodes {
			l := &w.links[i][j]
			if up := i != j && a.on && b.on && l.cuts == 0; l.up != up {
				l.up, l.since = up, w.now
			}
		}
	}
	w.memberships()
	w.connections = slices.DeleteFunc(w.connections, (*connection).isOver)
	for _, c := range w.connections {
		c.relink()
	}
}

// together does the same to many nodes, and updates the links once.
func (w *World) together(nodes []*node, do func(*node)) {
	w.bulk = true
	for _, n := range nodes {
		do(n)
	}
	w.bulk = false
	w.relink()
}

// delay returns the time that a packet takes.
func (w *World) delay() time.Duration { return w.between(w.latency/20, w.latency) }
