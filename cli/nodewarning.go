package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// nodesWithWarning returns the nodes. It warns of those without gossip, because their status is Ready.
func (a *app) nodesWithWarning(ctx context.Context) ([]nodeInfo, error) {
	nodes, err := a.nodes(ctx)
	var names []string
	for _, n := range nodes {
		for _, f := range n.Failures {
			if f.Part == swarmnet.PartGossip && n.Status.State == swarmnet.NodeReady {
				names = append(names, strconv.Quote(n.Name()))
			}
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(a.stderr, "Warning: gossip is cut off on %s: run `swarmnet doctor` there\n",
			strings.Join(names, ", "))
	}
	return nodes, err
}
