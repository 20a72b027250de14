package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodesWithWarning returns the nodes. It warns of those with a condition or without gossip, and of locked managers,
// because their status is Ready.
func (a *app) nodesWithWarning(ctx context.Context) ([]nodeInfo, error) {
	nodes, err := a.ops().Nodes(ctx)
	var names []string
	for _, n := range nodes {
		// A node without a version has never described itself. The description of an upgraded manager without a quorum
		// is outdated.
		refusal := version.CheckDaemon("node "+n.Name(), n.Description.FeatureLevel)
		if refusal != nil && n.Description.Version != "" && !n.Self() {
			fmt.Fprintln(a.stderr, "Warning:", printable(refusal.Error()))
		}
		for _, f := range n.Failures {
			if f.Why == ca.ErrLocked.Error() && n.Status.State == model.NodeReady {
				fmt.Fprintf(a.stderr, "Warning: manager %q is locked: run `swarmnet cluster unlock` there\n", n.Name())
			}
			if f.OfHost() && n.Status.State == model.NodeReady {
				fmt.Fprintf(a.stderr, "Warning: %q is the last choice for new tasks: %s\n", n.Name(), printable(f.Why))
			}
			if f.Part == model.PartGossip && n.Status.State == model.NodeReady {
				names = append(names, strconv.Quote(n.Name()))
			}
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(a.stderr, "Warning: gossip is cut off on %s: run `swarmnet doctor` there\n",
			strings.Join(names, ", "))
	}
	for _, line := range pathWarnings(nodes) {
		fmt.Fprintf(a.stderr, "Warning: %s: run `swarmnet doctor` there\n", line)
	}
	a.warnOfFullIngress(ctx, nodes)
	return nodes, err
}

// warnOfFullIngress names the nodes that get no address of the ingress network, because it is full.
func (a *app) warnOfFullIngress(ctx context.Context, nodes []nodeInfo) {
	var without []string
	for _, n := range nodes {
		if len(n.Ingress) == 0 && n.Description.VTEP.IsValid() {
			without = append(without, strconv.Quote(n.Name()))
		}
	}
	if len(without) == 0 || len(without) == len(nodes) { // the cluster may have no ingress network
		return
	}
	for _, full := range a.ops().FullNetworks(ctx, &pb.Selector{Ingress: true}) {
		fmt.Fprintf(a.stderr, "Warning: there is no routing mesh on %s, because %s\n",
			strings.Join(without, ", "), printable(full))
	}
}

// pathWarnings names the nodes whose data path reaches too few others. If there is none, it names single broken paths.
func pathWarnings(nodes []nodeInfo) []string {
	var most, some []string
	for _, n := range nodes {
		for _, f := range n.Failures {
			switch {
			case !f.OfPaths() || n.Status.State != model.NodeReady:
			case f.Part == model.PartSomePaths:
				some = append(some, fmt.Sprintf("on %q, %s", n.Name(), printable(f.Why)))
			default:
				most = append(most, fmt.Sprintf("the %s is cut off on %q: %s", f.Part, n.Name(), printable(f.Why)))
			}
		}
	}
	if len(most) > 0 {
		return most
	}
	return some
}

func conditionNames(n model.Node) string {
	var names []string
	for _, c := range n.Conditions() {
		names = append(names, c.Part)
	}
	return strings.Join(names, ", ")
}
