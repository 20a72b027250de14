package scheduler

import (
	"cmp"

	"github.com/swarmnet/swarmnet/model"
)

// Load counts the tasks of one service on each node and in each zone. A zone is the set of nodes with the same value of
// a label in Placement.Spread. Each further label divides the zones of the one before.
type Load struct {
	nodeNumbers map[model.NodeID]int
	// counts has the counter of each node by its number, and then those of the zones.
	counts []int
	// zoneCounters has, for each label and each node, the index in counts of its zone's counter. The widest zones come
	// first.
	zoneCounters [][]int
}

// NewLoad returns a Load without tasks.
func NewLoad(p model.Placement, nodes []model.Node) Load {
	pointers := make([]*model.Node, len(nodes))
	for i := range nodes {
		pointers[i] = &nodes[i]
	}
	return newLoad(p, pointers, numberNodes(pointers))
}

// numberNodes returns the index of each node in a list.
func numberNodes(nodes []*model.Node) map[model.NodeID]int {
	numbers := make(map[model.NodeID]int, len(nodes))
	for i, n := range nodes {
		numbers[n.ID] = i
	}
	return numbers
}

func newLoad(p model.Placement, nodes []*model.Node, numbers map[model.NodeID]int) Load {
	l := Load{nodeNumbers: numbers, counts: make([]int, len(nodes)), zoneCounters: make([][]int, len(p.Spread))}
	if len(p.Spread) == 0 {
		return l
	}
	type zone struct {
		parent int
		value  string
	}
	// The nodes have the first counters, so 0 is never that of a zone. It stands for "no parent" and "no counter yet".
	counterByZone := map[zone]int{}
	for _, n := range nodes {
		parent := 0
		for labelIndex, value := range p.Zones(*n) {
			z := zone{parent, value}
			if counterByZone[z] == 0 {
				counterByZone[z], l.counts = len(l.counts), append(l.counts, 0)
			}
			parent = counterByZone[z]
			l.zoneCounters[labelIndex] = append(l.zoneCounters[labelIndex], parent)
		}
	}
	return l
}

// Add changes the number of tasks on a node.
func (l Load) Add(node model.NodeID, tasks int) {
	i, ok := l.nodeNumbers[node]
	if !ok {
		return
	}
	l.counts[i] += tasks
	for _, counters := range l.zoneCounters {
		l.counts[counters[i]] += tasks
	}
}

// Compare orders nodes by the number of tasks in their zones, and then by their own. An unknown node comes first.
func (l Load) Compare(a, b model.NodeID) int {
	i, hasA := l.nodeNumbers[a]
	j, hasB := l.nodeNumbers[b]
	switch {
	case hasA && hasB:
		return l.compare(i, j)
	case hasA:
		return 1
	case hasB:
		return -1
	}
	return 0
}

func (l *Load) compare(a, b int) int {
	for _, counters := range l.zoneCounters {
		if c := l.counts[counters[a]] - l.counts[counters[b]]; c != 0 {
			return cmp.Compare(c, 0)
		}
	}
	return cmp.Compare(l.counts[a], l.counts[b])
}
