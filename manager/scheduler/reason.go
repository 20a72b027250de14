package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// noNodeReason explains why no node can take a task. It lists each reason with the number of nodes that it excludes.
func (p *planner) noNodeReason(t *model.Task, g *specGroup) error {
	return p.noNodeReasonBy(t, g, func(node int) error { return p.checkFitAwayFromData(t, g, node) })
}

// noNodeReasonBy is noNodeReason with another check for the nodes that meet the constraints.
func (p *planner) noNodeReasonBy(t *model.Task, g *specGroup, check func(node int) error) error {
	nodesByReason, codes := map[string]int{}, map[string]bool{}
	wrongPlatform := 0
	for _, n := range p.nodes {
		if !t.Spec.Placement.HasPlatformOf(*n) { // such a node is not among matchingNodes
			wrongPlatform++
			nodesByReason["its image is only for "+strings.Join(t.Spec.Placement.Platforms, ", ")]++
		}
	}
	if n := len(p.nodes) - len(g.matchingNodes) - wrongPlatform; n > 0 {
		nodesByReason["excluded by --constraint "+strings.Join(t.Spec.Placement.Constraints, ", ")] = n
	}
	for _, n := range g.matchingNodes {
		if why := check(n); why != nil {
			nodesByReason[p.withLossAdvice(t, why, p.nodes[n].ID).Error()]++
			codes[string(model.CauseOf(why).Code)] = true
		}
	}
	var parts []string
	for why, n := range nodesByReason {
		nodes := "nodes"
		if n == 1 {
			nodes = "node"
		}
		parts = append(parts, fmt.Sprintf("%d %s: %s", n, nodes, why))
	}
	if len(parts) == 0 {
		return model.CauseNoNode.Errorf("no suitable node: the cluster has none")
	}
	slices.Sort(parts)
	delete(codes, "") // that of errors without a cause
	// The subject lists the codes, so that programs need not parse the message.
	cause := model.CauseNoNode.Of(strings.Join(slices.Sorted(maps.Keys(codes)), " "))
	return cause.Errorf("no suitable node (%s)", strings.Join(parts, "; "))
}
