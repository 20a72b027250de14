package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func adoptionTo(a *model.Adoption) *pb.Adoption {
	if a == nil {
		return nil
	}
	return &pb.Adoption{Netns: a.Netns, Resolver: a.Resolver, Claims: each(a.Claims, claimTo)}
}

func (d *decoder) adoption(m *pb.Adoption) *model.Adoption {
	if m == nil {
		return nil
	}
	return &model.Adoption{
		Netns: m.GetNetns(), Resolver: m.GetResolver(), Claims: decodeEach(d, m.GetClaims(), (*decoder).claim),
	}
}

func claimTo(c model.Claim) *pb.Claim {
	return &pb.Claim{
		Owner: c.Owner, Key: c.Key, Network: string(c.Network),
		Ports: each(c.Ports, portTo), PortsHeld: c.PortsHeld, Moving: c.Moving,
	}
}

func (d *decoder) claim(m *pb.Claim) model.Claim {
	return model.Claim{
		Owner: m.GetOwner(), Key: m.GetKey(), Network: model.NetworkID(m.GetNetwork()),
		Ports: decodeEach(d, m.GetPorts(), (*decoder).portSpec), PortsHeld: m.GetPortsHeld(), Moving: m.GetMoving(),
	}
}
