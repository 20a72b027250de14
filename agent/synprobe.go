package agent

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet/doctor/synprobe"
	synprobekernel "github.com/swarmnet/swarmnet/doctor/synprobe/kernel"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CheckPorts sends SYN probes to this node's published ports, follows their handshakes, and returns those that fail.
// The API calls such a probe a knock. One of peers sends some of the probes. fabricNetns is the path of the fabric's
// network namespace, and local the host's own data path address.
func (a *Agent) CheckPorts(ctx context.Context, fabricNetns string, local netip.Addr, peers []model.NodeID,
) ([]*pb.FailedKnock, error) {
	n := synprobekernel.Node{Set: a.Assigned(), Fabric: fabricNetns, Local: local, Peers: peers}
	n.Mesh = ingress.ComputeMesh(n.Set, a.parts.gossip.View())
	n.Ask = func(ctx context.Context, peer model.NodeID, s synprobe.Series, targets []netip.AddrPort) ([]bool, error) {
		// From and To are the ends of the probes, and not of this request. The manager sets To to the requesting node.
		req := &pb.ProbeRequest{From: string(peer), Series: uint32(s)}
		for _, t := range targets {
			req.Knocks = append(req.Knocks, t.String())
		}
		answer, err := a.RequestProbe(ctx, req)
		return answer.GetAccepted(), err
	}
	return n.Check(ctx)
}

// Knock sends the SYN probes that another node's CheckPorts has requested, at most synprobe.Most. It refuses targets
// other than that node's address and floating IPs.
func (a *Agent) Knock(ctx context.Context, req *pb.ProbeRequest) (*pb.ProbeAnswer, error) {
	set := a.Assigned()
	// To is the node that has requested the probes.
	requesterAddr := set.Nodes[model.NodeID(req.GetTo())].Description.VTEP.Unmap()
	var targets []netip.AddrPort
	for _, text := range req.GetKnocks()[:min(len(req.GetKnocks()), synprobe.Most)] {
		to, err := netip.ParseAddrPort(text)
		_, floats := set.Cluster.FloatingAt(to.Addr())
		allowed := to.Addr() == requesterAddr || floats
		if err != nil || !allowed {
			return nil, fmt.Errorf("%q is not a port of the asking node", text)
		}
		targets = append(targets, to)
	}
	series := synprobe.Series(req.GetSeries()) // the sequence number of the first probe
	accepted, err := synprobekernel.Send(ctx, hostNetns, series, targets, synprobekernel.Grace(set))
	return &pb.ProbeAnswer{Accepted: accepted}, err
}
