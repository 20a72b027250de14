package wire

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func adoptionTo(a *swarmnet.Adoption) *pb.Adoption {
	if a == nil {
		return nil
	}
	return &pb.Adoption{Netns: a.Netns, Resolver: a.Resolver, Claims: each(a.Claims, claimTo)}
}

func (d *decoder) adoption(m *pb.Adoption) *swarmnet.Adoption {
	if m == nil {
		return nil
	}
	return &swarmnet.Adoption{
		Netns: m.GetNetns(), Resolver: m.GetResolver(), Claims: decodeEach(d, m.GetClaims(), (*decoder).claim),
	}
}

func claimTo(c swarmnet.Claim) *pb.Claim {
	return &pb.Claim{
		Owner: c.Owner, Key: c.Key, Network: string(c.Network),
		Ports: each(c.Ports, portTo), PortsHeld: c.PortsHeld, Moving: c.Moving,
	}
}

func (d *decoder) claim(m *pb.Claim) swarmnet.Claim {
	return swarmnet.Claim{
		Owner: m.GetOwner(), Key: m.GetKey(), Network: swarmnet.NetworkID(m.GetNetwork()),
		Ports: decodeEach(d, m.GetPorts(), (*decoder).portSpec), PortsHeld: m.GetPortsHeld(), Moving: m.GetMoving(),
	}
}
