package daemon

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"

	"github.com/swarmnet/swarmnet/agent"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// All nodes make their health reports at the same time, so each probes only a few others. This file chooses them.

const (
	// maxProbedPeers is the number of workers that a node probes: those that follow it in the order of ids. It also
	// limits the unreached nodes that it probes.
	maxProbedPeers = 3
	// maxARPProbedNodes limits the further nodes that a manager's node probes with ARP, beside its first peer, because
	// switches limit the rate of ARP.
	maxARPProbedNodes = 3
	// largeClusterSize is the number of nodes above which a manager's node probes the missing nodes first.
	largeClusterSize = 32
)

// probePublishedPorts tests this node's published ports with SYN probes, and returns those that fail. Another node,
// which must be reachable, sends some of the probes.
func (d *daemon) probePublishedPorts(ctx context.Context, a *agent.Agent) ([]*pb.FailedKnock, error) {
	m, set, unreached := d.currentMember(), a.Assigned(), a.Unreached()
	if m == nil {
		return nil, nil
	}
	cannotProbe := func(n model.Node) bool {
		return n.ID == set.Self || slices.Contains(unreached, n.ID) || n.Description.OutboundOnly
	}
	var candidates []model.Node
	if acceptsProbes := !set.Nodes[set.Self].Description.OutboundOnly; acceptsProbes {
		candidates = slices.DeleteFunc(slices.Collect(maps.Values(set.Nodes)), cannotProbe)
	}
	var peers []model.NodeID
	for _, n := range choosePeersToProbe(set.Self, candidates, nil) {
		peers = append(peers, n.ID)
	}
	return a.CheckPorts(ctx, filepath.Join(d.cfg.RunDir, "netns", overlaykernel.FabricName), m.boundAddrs.VTEP, peers)
}

// limitProbesForReport limits the probes in cfg to this node's share of the cluster's health reports.
func limitProbesForReport(cfg doctorkernel.Config, q *pb.CheckupQuestion, unreached []model.NodeID) doctorkernel.Config {
	cfg.Checkup = true          // the facts are for a health report
	cfg.Light = !q.GetVerbose() // skip some tests
	peers := choosePeersToProbe(cfg.Self.ID, cfg.Nodes, unreached)
	lossTargets := peers[:min(len(peers), maxProbedPeers)]
	// An ARP probe of a node's address shows whether another host on the LAN uses it.
	arpTargets := slices.Clone(peers[:min(len(peers), 1)])

	if isAskingManagersNode := q.GetOwn(); isAskingManagersNode {
		// It probes all nodes, above all the missing ones, which cannot send a report themselves.
		missing, present := splitMissingNodes(cfg.Nodes, unreached)
		arpCandidates := missing
		if len(cfg.Nodes) <= maxARPProbedNodes {
			arpCandidates = cfg.Nodes
		}
		arpTargets = addARPTargets(arpTargets, arpCandidates)
		if len(cfg.Nodes) > largeClusterSize { // the time may not suffice for all
			cfg.Nodes = slices.Concat(missing, present)
		}
	} else {
		cfg.Nodes = peers
	}
	cfg.Measured, cfg.Claimed = lossTargets, arpTargets
	return cfg
}

// splitMissingNodes separates the nodes that are not ready, or that this node does not reach, from the others.
func splitMissingNodes(nodes []model.Node, unreached []model.NodeID) (missing, present []model.Node) {
	for _, n := range nodes {
		if n.Status.State != model.NodeReady || slices.Contains(unreached, n.ID) {
			missing = append(missing, n)
		} else {
			present = append(present, n)
		}
	}
	return missing, present
}

// addARPTargets adds candidates to targets, which has at most the first peer, up to the limit of ARP probes.
func addARPTargets(targets, candidates []model.Node) []model.Node {
	for _, n := range candidates {
		isTarget := slices.ContainsFunc(targets, func(t model.Node) bool { return t.ID == n.ID })
		if !isTarget && len(targets) < 1+maxARPProbedNodes {
			targets = append(targets, n)
		}
	}
	return targets
}

// choosePeersToProbe chooses the nodes to probe for a health report: the managers, the next workers by id, and some
// unreached nodes. So each node is probed by several others, and the total work grows only linearly with the number of
// nodes.
func choosePeersToProbe(self model.NodeID, nodes []model.Node, unreached []model.NodeID) (out []model.Node) {
	ready := slices.DeleteFunc(slices.Clone(nodes),
		func(n model.Node) bool { return n.Status.State != model.NodeReady })
	slices.SortFunc(ready, func(a, b model.Node) int { return cmp.Compare(a.ID, b.ID) })
	next := max(0, slices.IndexFunc(ready, func(n model.Node) bool { return n.ID > self }))
	unreached = unreached[:min(len(unreached), maxProbedPeers)]
	workers := 0
	for _, n := range slices.Concat(ready[next:], ready[:next]) {
		if n.Spec.Role == model.RoleManager {
			out = append(out, n)
		} else if workers < maxProbedPeers || slices.Contains(unreached, n.ID) {
			out = append(out, n)
			workers++
		}
	}
	return out
}
