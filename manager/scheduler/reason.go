package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// reason explains why no node can take a task. It lists each reason with the number of nodes that it excludes.
func (p *planner) reason(t *swarmnet.Task, g *group) error {
	return p.reasonBy(t, g, func(node int) error { return p.unfitAway(t, g, node) })
}

func (p *planner) reasonBy(t *swarmnet.Task, g *group, unfit func(node int) error) error {
	count, codes := map[string]int{}, map[string]bool{}
	others := 0
	for _, n := range p.nodes {
		if !t.Spec.Placement.HasPlatformOf(*n) {
			others++
			count["its image is only for "+strings.Join(t.Spec.Placement.Platforms, ", ")]++
		}
	}
	if n := len(p.nodes) - len(g.match) - others; n > 0 {
		count["do not meet its constraints ("+strings.Join(t.Spec.Placement.Constraints, ", ")+")"] = n
	}
	for _, n := range g.match {
		if why := unfit(n); why != nil {
			count[p.withLossAdvice(why, p.nodes[n].ID).Error()]++
			codes[string(swarmnet.CauseOf(why).Code)] = true
		}
	}
	var parts []string
	for why, n := range count {
		nodes := "nodes"
		if n == 1 {
			nodes = "node"
		}
		parts = append(parts, fmt.Sprintf("%d %s: %s", n, nodes, why))
	}
	if len(parts) == 0 {
		return swarmnet.CauseNoNode.Errorf("no suitable node: the cluster has none")
	}
	slices.Sort(parts)
	delete(codes, "")
	cause := swarmnet.CauseNoNode.Of(strings.Join(slices.Sorted(maps.Keys(codes)), " "))
	return cause.Errorf("no suitable node (%s)", strings.Join(parts, "; "))
}

// withLossAdvice adds the way out to the reason why a node is unfit, if it has lost a volume.
func (p *planner) withLossAdvice(why error, node swarmnet.NodeID) error {
	c := swarmnet.CauseOf(why)
	if c.Code != swarmnet.CauseVolumeLost {
		return why
	}
	c.Advice = p.finder.LossAdvice(c.Subject, node)
	return c.Errorf("%w: %s", why, c.Advice)
}
