package wire

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func containerTo(c *swarmnet.Container) *pb.Container {
	if c == nil {
		return nil
	}
	return &pb.Container{
		Image: c.Image, Pull: enumTo[pb.PullPolicy](c.Pull), Entrypoint: words(c.Entrypoint), Args: words(c.Args),
		ReadOnly: c.ReadOnly, Init: c.Init,
	}
}

func PullPolicyToProto(p swarmnet.PullPolicy) pb.PullPolicy { return enumTo[pb.PullPolicy](p) }

func PullPolicyFromProto(m pb.PullPolicy) (swarmnet.PullPolicy, error) {
	return decode((*decoder).pullPolicy, m)
}

func (d *decoder) pullPolicy(m pb.PullPolicy) swarmnet.PullPolicy {
	return enumFrom(d, "pull policy", m, swarmnet.PullNever)
}

func (d *decoder) container(m *pb.Container) *swarmnet.Container {
	if m == nil {
		return nil
	}
	return &swarmnet.Container{
		Image: m.GetImage(), Pull: d.pullPolicy(m.GetPull()), Entrypoint: words(m.GetEntrypoint()),
		Args: words(m.GetArgs()), ReadOnly: m.GetReadOnly(), Init: m.GetInit(),
	}
}
