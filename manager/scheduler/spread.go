package scheduler

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet"
)

// Load counts the tasks of one service on each node and in each zone. A zone is the set of nodes with the same value of
// a label in Placement.Spread. Each further label divides the zones of the one before.
type Load struct {
	// counts has the counters of a node: those of its zones, the widest first, and then its own.
	counts map[swarmnet.NodeID][]*int
}

// NewLoad returns a Load without tasks.
func NewLoad(p swarmnet.Placement, nodes []swarmnet.Node) Load {
	type zone struct {
		within *int
		value  string
	}
	zones := map[zone]*int{}
	l := Load{counts: make(map[swarmnet.NodeID][]*int, len(nodes))}
	for _, n := range nodes {
		var within *int
		for _, value := range p.Zones(n) {
			z := zone{within, value}
			if zones[z] == nil {
				zones[z] = new(int)
			}
			within = zones[z]
			l.counts[n.ID] = append(l.counts[n.ID], within)
		}
		l.counts[n.ID] = append(l.counts[n.ID], new(int))
	}
	return l
}

// Add changes the number of tasks on a node.
func (l Load) Add(node swarmnet.NodeID, tasks int) {
	for _, count := range l.counts[node] {
		*count += tasks
	}
}

// Compare orders nodes by the number of tasks in their zones, and then by their own. An unknown node comes first.
func (l Load) Compare(a, b swarmnet.NodeID) int {
	return slices.CompareFunc(l.counts[a], l.counts[b], func(x, y *int) int { return cmp.Compare(*x, *y) })
}
