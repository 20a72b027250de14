package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A broken path has two ends, and one faulty node breaks many paths. So each failed probe is blamed on one end, and
// each node gets one finding for all of them.

// probe has the results for the path from one node to another.
type probe struct {
	from, to model.NodeID
	*pb.CheckedPath
}

func (p probe) other(end model.NodeID) model.NodeID {
	if end == p.from {
		return p.to
	}
	return p.from
}

// probes returns the probes between nodes that take part in the cluster.
func (in Input) probes(away map[model.NodeID]bool) (out []probe) {
	for _, from := range slices.Sorted(maps.Keys(in.Round.Checkups)) {
		for _, p := range in.Round.Checkups[from].GetPaths() {
			if to := model.NodeID(p.GetNode()); !away[from] && !away[to] && in.unchanged(from) && in.unchanged(to) {
				out = append(out, probe{from, to, p})
			}
		}
	}
	return out
}

func portName(p *pb.CheckedPort) string {
	return firewall.Port{Number: uint16(p.GetNumber()), Protocol: p.GetProtocol(), For: p.GetPurpose()}.String()
}

func dataPathFailed(p *pb.CheckedPort) bool {
	return p.GetError() != "" && (p.GetPurpose() == doctor.ForVXLAN || p.GetPurpose() == doctor.ForWireGuard)
}

// rules returns the rules of a node that may drop packets to a port with the same purpose.
func (in Input) rules(id model.NodeID, port *pb.CheckedPort, outgoing bool) (out []firewall.Block) {
	for _, r := range in.Round.Checkups[id].GetRules() {
		p := r.GetPort()
		if p.GetPurpose() == port.GetPurpose() && p.GetProtocol() == port.GetProtocol() && r.GetOutgoing() == outgoing {
			out = append(out, in.block(id, r))
		}
	}
	return out
}

func (in Input) block(id model.NodeID, r *pb.PortRule) firewall.Block {
	on := "on " + in.names(id)
	return firewall.Block{Cause: r.GetCause() + " " + on, Cure: on + ": " + r.GetCure(), Certain: r.GetCertain()}
}

// path returns the probes of one node by another, or nil.
func (in Input) path(from, to model.NodeID) *pb.CheckedPath {
	for _, p := range in.Round.Checkups[from].GetPaths() {
		if p.GetNode() == string(to) {
			return p
		}
	}
	return nil
}

// detours returns the routes and neighbour entries that keep a node's packets from another.
func (in Input) detours(from, to model.NodeID) (out []firewall.Block) {
	for _, r := range in.path(from, to).GetDetours() {
		out = append(out, in.block(from, r))
	}
	return out
}

// rulesAt returns the rules at one end that may have dropped a probe. Over UDP, the answer goes to the same port.
func (in Input) rulesAt(end model.NodeID, p probe, port *pb.CheckedPort) []firewall.Block {
	blocks := append(in.detours(end, p.other(end)), in.rules(end, port, end == p.from)...)
	if port.GetProtocol() == "udp" {
		blocks = append(blocks, in.rules(end, port, end != p.from)...)
	}
	return blocks
}

// failedShares returns the share of failed probes among those from and to each node.
func failedShares(probes []probe, failed func(probe) bool) map[model.NodeID]float64 {
	shares, counts := map[model.NodeID]float64{}, map[model.NodeID]float64{}
	for _, p := range probes {
		for _, end := range []model.NodeID{p.from, p.to} {
			counts[end]++
			if failed(p) {
				shares[end]++
			}
		}
	}
	for id := range shares {
		shares[id] /= counts[id]
	}
	return shares
}

// blame returns the end with the higher suspicion. If both are alike, it is the same end for both directions.
func (in Input) blame(p probe, suspicion func(model.NodeID) float64) model.NodeID {
	if cmp.Or(cmp.Compare(suspicion(p.from), suspicion(p.to)), compareNames(in.names(p.from), in.names(p.to))) > 0 {
		return p.from
	}
	return p.to
}

// failedPorts returns the ports of a probe without an answer. A manager that has reported its failure listens nowhere.
func (in Input) failedPorts(p probe) []*pb.CheckedPort {
	stopped := slices.ContainsFunc(in.View.Shared().Node(p.to).Failures,
		func(f model.PartFailure) bool { return f.Part == model.PartManager })
	return slices.DeleteFunc(slices.Clone(p.GetPorts()),
		func(port *pb.CheckedPort) bool {
			late := port == portFor(p.CheckedPath, doctor.ForGossip, "udp") && in.gossipIsLate(p)
			return answered(port) || late || stopped && port.GetPurpose() == doctor.ForAPI
		})
}

// NoAnswerInTime is the entry of Round.Errors for a timeout.
const NoAnswerInTime = "it has not answered in time"

// gossipIsLate reports whether an overloaded target explains a failed probe of gossip's UDP port. The probe has the
// same ports in both directions, so behind a closed port the target's own probes fail, too.
func (in Input) gossipIsLate(p probe) bool {
	if in.Round.Errors[p.to] == NoAnswerInTime {
		return true
	}
	own := in.Round.Checkups[p.to].GetPaths()
	if back := in.path(p.to, p.from); back != nil {
		own = []*pb.CheckedPath{back}
	}
	return len(own) > 0 && !slices.ContainsFunc(own, func(path *pb.CheckedPath) bool {
		up := in.Round.Checkups[model.NodeID(path.GetNode())] != nil
		return up && portFor(path, doctor.ForGossip, "udp").GetError() != ""
	})
}

// dropping returns the ends of a failed probe that have a rule which drops it for certain.
func (in Input) dropping(p probe, port *pb.CheckedPort) (ends []model.NodeID) {
	for _, end := range []model.NodeID{p.from, p.to} {
		if slices.ContainsFunc(in.rulesAt(end, p, port), func(b firewall.Block) bool { return b.Certain }) {
			ends = append(ends, end)
		}
	}
	return ends
}

// closedEverywhere returns the ports on which three or more nodes were probed, always in vain and for no certain rule.
func (in Input) closedEverywhere(probes []probe) (ports []string) {
	targets, excluded := map[string][]model.NodeID{}, map[string]bool{}
	for _, p := range probes {
		for _, port := range p.GetPorts() {
			name := portName(port)
			excluded[name] = excluded[name] || answered(port) || in.dropping(p, port) != nil
			if len(targets[name]) < 3 && !slices.Contains(targets[name], p.to) {
				targets[name] = append(targets[name], p.to)
			}
		}
	}
	for name := range targets {
		if !excluded[name] && len(targets[name]) == 3 {
			ports = append(ports, name)
		}
	}
	return ports
}

func (in Input) closedPorts(probes []probe) (out []Finding) {
	type fault struct {
		peers  []model.NodeID
		ports  []string
		blocks []firewall.Block
	}
	faults := map[model.NodeID]fault{}
	everywhere := in.closedEverywhere(probes)
	if everywhere != nil {
		out = append(out, in.cluster().wrong("node", "all probes between the nodes fail on "+few(everywhere),
			"open those ports between all nodes: check a cloud's security groups and network firewalls first, "+
				"then the hosts"))
	}
	failed := func(p probe) []*pb.CheckedPort {
		return slices.DeleteFunc(in.failedPorts(p),
			func(port *pb.CheckedPort) bool { return slices.Contains(everywhere, portName(port)) })
	}
	shares := failedShares(probes, func(p probe) bool { return len(failed(p)) > 0 })
	for _, p := range probes {
		for _, port := range failed(p) {
			culprits := in.dropping(p, port)
			if culprits == nil { // a possible rule only breaks a tie, because many hosts have such rules
				culprits = append(culprits, in.blame(p, func(end model.NodeID) float64 {
					return shares[end] + float64(min(len(in.rulesAt(end, p, port)), 1))/1000
				}))
			}
			for _, culprit := range culprits {
				f, peer := faults[culprit], p.other(culprit)
				blocks := in.rulesAt(culprit, p, port)
				if blocks == nil && len(f.blocks) < mostPeerRules {
					blocks = in.rulesAt(peer, p, port)
				}
				f.peers, f.ports = append(f.peers, peer), append(f.ports, portName(port))
				f.blocks = append(f.blocks, blocks...)
				faults[culprit] = f
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		n, f := *in.View.Shared().Node(id), faults[id]
		found := fmt.Sprintf("%s is up, but probes between it and %s fail on %s",
			nameAndAddr(n), in.names(f.peers...), few(f.ports))
		x := NodeObject(n).wrong("node", found, doctor.FindPacketDrop)
		slices.SortStableFunc(f.blocks, func(a, b firewall.Block) int { return cmp.Compare(a.Cure, b.Cure) })
		x.Finding, x.peers = doctor.Explained(x.Finding, f.blocks), f.peers
		out = append(out, x)
	}
	return out
}

// mostPeerRules limits the rules of other nodes that a finding names.
const mostPeerRules = 4

// narrowPaths reports the nodes behind a link that loses large packets.
func (in Input) narrowPaths(probes []probe) (out []Finding) {
	narrow := func(p probe) bool { return p.GetNarrow() != nil }
	shares, faults := failedShares(probes, narrow), map[model.NodeID]Finding{}
	for _, p := range probes {
		if !narrow(p) {
			continue
		}
		culprit := in.blame(p, func(end model.NodeID) float64 { return shares[end] })
		f, known := faults[culprit]
		if !known || p.to == culprit { // the text names the destination
			f.Object, f.Finding = NodeObject(*in.View.Shared().Node(culprit)), fromProto(p.GetNarrow())
		}
		f.peers = append(f.peers, p.other(culprit))
		faults[culprit] = f
	}
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		out = append(out, faults[id])
	}
	return out
}

// reportedPaths returns the losses that the nodes' regular checks have found, for the case that no probe has failed.
// If one node is cut off, it leaves out the reports of the others about that node.
func (in Input) reportedPaths(away map[model.NodeID]bool) []Finding {
	var most, some []Finding
	for n := range in.View.Nodes() {
		if away[n.ID] && ready(&n) { // the others report it until the managers notice
			return nil
		}
		for _, f := range n.Failures {
			lost := NodeObject(n).wrong("data-path", f.Why, doctor.FindPacketDrop)
			switch {
			case away[n.ID]:
			case f.Part == model.PartGossip:
				most = append(most, NodeObject(n).wrong("gossip", "its gossip is "+f.Why, doctor.FindPacketDrop))
			case f.Part == model.PartSomePaths:
				some = append(some, lost)
			case f.OfPaths():
				most = append(most, lost)
			}
		}
	}
	if most != nil {
		return most
	}
	return in.blameForReports(some, in.probes(away))
}

// blameForReports moves each report of a few broken paths to the ends that are likely at fault. It stays with the
// reporter if its checkup does not name the paths, like that of an older version.
func (in Input) blameForReports(reports []Finding, probes []probe) (out []Finding) {
	shares := failedShares(probes, probe.GetUnreached)
	faults := map[model.NodeID]Finding{}
	for _, report := range reports {
		named := false
		for _, p := range probes {
			if string(p.from) != report.ID || !p.GetUnreached() {
				continue
			}
			named = true
			culprit := in.blame(p, func(end model.NodeID) float64 { return shares[end] })
			f, known := faults[culprit]
			if !known {
				f = report
				f.Object = NodeObject(*in.View.Shared().Node(culprit))
				f.Found = "on " + report.Name + ", " + report.Found
			}
			f.peers = append(f.peers, p.other(culprit))
			faults[culprit] = f
		}
		if !named {
			out = append(out, report)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		out = append(out, faults[id])
	}
	return out
}
