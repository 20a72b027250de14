package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// SlotToProto converts a slot.
func SlotToProto(s model.Slot) *pb.Slot {
	return &pb.Slot{
		Id: s.ID, Meta: metaTo(s.Meta), Service: string(s.Service), Number: s.Number,
		Node: string(s.Node), Used: s.Used, Writes: s.Writes, Reads: s.Reads, Released: s.Released, Carried: s.Carried,
		LocalBinds: s.LocalBinds,
		Addrs: each(s.Addrs, func(a model.SlotAddr) *pb.SlotAddr {
			return &pb.SlotAddr{Network: string(a.Network), Addr: prefixTo(a.Addr)}
		}),
	}
}

// SlotFromProto converts a slot.
func SlotFromProto(m *pb.Slot) (model.Slot, error) { return decode((*decoder).slot, m) }

func (d *decoder) slot(m *pb.Slot) model.Slot {
	return model.Slot{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Service: model.ServiceID(m.GetService()), Number: m.GetNumber(),
		Node: model.NodeID(m.GetNode()), Used: m.GetUsed(), LocalBinds: m.GetLocalBinds(),
		Writes: m.GetWrites(), Reads: m.GetReads(), Released: m.GetReleased(), Carried: m.GetCarried(),
		Addrs: each(m.GetAddrs(), func(a *pb.SlotAddr) model.SlotAddr {
			addr := d.prefix("slot.addr", a.GetAddr())
			return model.SlotAddr{Network: model.NetworkID(a.GetNetwork()), Addr: addr}
		}),
	}
}

// nodeLossTo returns nil for the default, as lower feature levels store it.
func nodeLossTo(p model.NodeLossPolicy) *pb.NodeLossPolicy {
	if p == (model.NodeLossPolicy{}) {
		return nil
	}
	return &pb.NodeLossPolicy{
		Action: pb.NodeLossAction(p.Action), FenceAfter: durationTo(p.FenceAfter), Implied: p.Implied,
	}
}

func (d *decoder) nodeLoss(m *pb.NodeLossPolicy) model.NodeLossPolicy {
	return model.NodeLossPolicy{
		Action:     enumFrom(d, "node loss action", m.GetAction()+1, model.NodeLossFence),
		FenceAfter: d.duration("node_loss.fence_after", m.GetFenceAfter()),
		Implied:    m.GetImplied(),
	}
}
