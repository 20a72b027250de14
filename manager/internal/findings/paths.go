package findings

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/firewall"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A broken path has two ends, and one faulty node breaks many paths. So each failed probe is blamed on one end, and
// each node gets one finding for all of them.

// probe has the results for the path from one node to another.
type probe struct {
	from, to swarmnet.NodeID
	*pb.CheckedPath
}

func (p probe) other(end swarmnet.NodeID) swarmnet.NodeID {
	if end == p.from {
		return p.to
	}
	return p.from
}

// probes returns the probes between nodes that take part in the cluster.
func (in Input) probes(away map[swarmnet.NodeID]bool) (out []probe) {
	for _, from := range slices.Sorted(maps.Keys(in.Round.Checkups)) {
		for _, p := range in.Round.Checkups[from].GetPaths() {
			if to := swarmnet.NodeID(p.GetNode()); !away[from] && !away[to] && in.unchanged(from) && in.unchanged(to) {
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
func (in Input) rules(id swarmnet.NodeID, port *pb.CheckedPort, outgoing bool) (out []firewall.Block) {
	for _, r := range in.Round.Checkups[id].GetRules() {
		p := r.GetPort()
		if p.GetPurpose() == port.GetPurpose() && p.GetProtocol() == port.GetProtocol() && r.GetOutgoing() == outgoing {
			on := "on " + in.names(id)
			out = append(out,
				firewall.Block{Cause: r.GetCause() + " " + on, Cure: on + ": " + r.GetCure(), Certain: r.GetCertain()})
		}
	}
	return out
}

// rulesAt returns the rules at one end that may have dropped a probe. Over UDP, the answer goes to the same port.
func (in Input) rulesAt(end swarmnet.NodeID, p probe, port *pb.CheckedPort) []firewall.Block {
	blocks := in.rules(end, port, end == p.from)
	if port.GetProtocol() == "udp" {
		blocks = append(blocks, in.rules(end, port, end != p.from)...)
	}
	return blocks
}

// failedShares returns the share of failed probes among those from and to each node.
func failedShares(probes []probe, failed func(probe) bool) map[swarmnet.NodeID]float64 {
	shares, counts := map[swarmnet.NodeID]float64{}, map[swarmnet.NodeID]float64{}
	for _, p := range probes {
		for _, end := range []swarmnet.NodeID{p.from, p.to} {
			if counts[end]++; failed(p) {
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
func (in Input) blame(p probe, suspicion func(swarmnet.NodeID) float64) swarmnet.NodeID {
	if cmp.Or(cmp.Compare(suspicion(p.from), suspicion(p.to)), compareNames(in.names(p.from), in.names(p.to))) > 0 {
		return p.from
	}
	return p.to
}

// failedPorts returns the ports of a probe without an answer. A manager that has reported its failure listens nowhere.
func (in Input) failedPorts(p probe) []*pb.CheckedPort {
	stopped := slices.ContainsFunc(in.View.Shared().Node(p.to).Failures,
		func(f swarmnet.PartFailure) bool { return f.Part == swarmnet.PartManager })
	return slices.DeleteFunc(slices.Clone(p.GetPorts()),
		func(port *pb.CheckedPort) bool {
			return answered(port) || stopped && port.GetPurpose() == doctor.ForAPI
		})
}

func (in Input) closedPorts(probes []probe) (out []Finding) {
	type fault struct {
		peers  []swarmnet.NodeID
		ports  []string
		blocks []firewall.Block
	}
	faults := map[swarmnet.NodeID]fault{}
	shares := failedShares(probes, func(p probe) bool { return len(in.failedPorts(p)) > 0 })
	for _, p := range probes {
		for _, port := range in.failedPorts(p) {
			// A certain rule decides. A possible one only breaks a tie, because many hosts have such rules.
			culprit := in.blame(p, func(end swarmnet.NodeID) float64 {
				blocks := in.rulesAt(end, p, port)
				if slices.ContainsFunc(blocks, func(b firewall.Block) bool { return b.Certain }) {
					return 2 + shares[end]
				}
				return shares[end] + float64(min(len(blocks), 1))/1000
			})
			f, peer := faults[culprit], p.other(culprit)
			f.peers, f.ports = append(f.peers, peer), append(f.ports, portName(port))
			blocks := in.rulesAt(culprit, p, port)
			if blocks == nil && len(f.blocks) < mostPeerRules {
				blocks = in.rulesAt(peer, p, port)
			}
			f.blocks = append(f.blocks, blocks...)
			faults[culprit] = f
		}
	}
	for _, id := range slices.Sorted(maps.Keys(faults)) {
		n, f := *in.View.Shared().Node(id), faults[id]
		found := fmt.Sprintf("%s is up, but probes between it and %s fail on %s",
			nameAndAddr(n), in.names(f.peers...), few(f.ports))
		x := NodeObject(n).wrong("node", found, doctor.OpenBetween)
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
	shares, faults := failedShares(probes, narrow), map[swarmnet.NodeID]Finding{}
	for _, p := range probes {
		if !narrow(p) {
			continue
		}
		culprit := in.blame(p, func(end swarmnet.NodeID) float64 { return shares[end] })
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
func (in Input) reportedPaths(away map[swarmnet.NodeID]bool) []Finding {
	var most, some []Finding
	for n := range in.View.Nodes() {
		if away[n.ID] && ready(&n) { // the others report it until the managers notice
			return nil
		}
		for _, f := range n.Failures {
			lost := NodeObject(n).wrong("data-path", f.Why, doctor.OpenBetween)
			switch {
			case away[n.ID]:
			case f.Part == swarmnet.PartGossip:
				most = append(most, NodeObject(n).wrong("gossip", "its gossip is "+f.Why, doctor.OpenBetween))
			case f.Part == swarmnet.PartSomePaths:
				some = append(some, lost)
			case f.OfPaths():
				most = append(most, lost)
			}
		}
	}
	if most != nil {
		return most
	}
	return some
}
