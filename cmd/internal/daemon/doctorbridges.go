package daemon

import (
	"context"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// CheckNetwork returns doctor's findings about one of the node's own networks: the host's firewall and routing rules
// for the fabric's address, which do not match its packets.
func (s *localServer) CheckNetwork(ctx context.Context, req *pb.ObjectRef) (*pb.DoctorResponse, error) {
	st := s.d.local.Read()
	n, err := st.Network(req.GetRef())
	if err != nil {
		return nil, refusalToStatus(err)
	}
	f, err := doctorkernel.ObserveSourceRules(ctx, doctorkernel.Config{Bridges: bridgeFacts(st, n)})
	if err != nil {
		return nil, err
	}
	resp := &pb.DoctorResponse{}
	for _, finding := range doctor.MissedRules(f) {
		resp.Findings = append(resp.Findings, findingToProto(finding))
	}
	return resp, nil
}

// bridgeFacts returns the subnets of those networks whose packets may reach the host.
func bridgeFacts(st local.State, networks ...local.Network) (out []doctor.Bridge) {
	for _, n := range networks {
		if n.Spec.Driver != model.DriverBridge || n.Spec.Internal {
			continue
		}
		memberAddrs := st.Members(n.ID)
		for _, sub := range n.Subnets {
			inside := slices.DeleteFunc(slices.Clone(memberAddrs),
				func(a netip.Addr) bool { return !sub.Prefix.Contains(a) })
			out = append(out, doctor.Bridge{Network: n.Spec.Name, Subnet: sub.Prefix, Members: inside, Routed: overlay.Routed(n.Network)})
		}
	}
	return out
}
