package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func recoveryTo(r *model.Recovery) *pb.RecoveryState {
	if r == nil {
		return nil
	}
	return &pb.RecoveryState{
		Revision: r.Revision, Due: timeTo(r.Due),
		Nodes:    each(r.Nodes, func(id model.NodeID) string { return string(id) }),
		Networks: each(r.Networks, func(id model.NetworkID) string { return string(id) }),
		Former: each(r.Former, func(f model.FormerManager) *pb.FormerManager {
			return &pb.FormerManager{Node: string(f.Node), Addr: f.Addr}
		}),
	}
}

func (d *decoder) recovery(m *pb.RecoveryState) *model.Recovery {
	if m == nil {
		return nil
	}
	return &model.Recovery{
		Revision: m.GetRevision(), Due: d.time("recovery.due", m.GetDue()),
		Nodes:    each(m.GetNodes(), func(id string) model.NodeID { return model.NodeID(id) }),
		Networks: each(m.GetNetworks(), func(id string) model.NetworkID { return model.NetworkID(id) }),
		Former: each(m.GetFormer(), func(f *pb.FormerManager) model.FormerManager {
			return model.FormerManager{Node: model.NodeID(f.GetNode()), Addr: f.GetAddr()}
		}),
	}
}

// AddressUseToProto converts a node's report after a recovery.
func AddressUseToProto(u model.AddressUse) *pb.AddressUse {
	return &pb.AddressUse{
		Sandboxes: each(u.Sandboxes, TaskToProto), Endpoints: each(u.Endpoints, EndpointToProto),
		Networks: each(u.Networks, attachmentTo), Grace: durationTo(u.Grace), Running: each(u.Running, TaskToProto),
	}
}

// AddressUseFromProto undoes AddressUseToProto.
func AddressUseFromProto(m *pb.AddressUse) (model.AddressUse, error) {
	return decode(func(d *decoder, m *pb.AddressUse) model.AddressUse {
		return model.AddressUse{
			Sandboxes: decodeEach(d, m.GetSandboxes(), (*decoder).task),
			Endpoints: decodeEach(d, m.GetEndpoints(), (*decoder).endpoint),
			Networks:  decodeEach(d, m.GetNetworks(), (*decoder).attachment),
			Grace:     d.duration("grace", m.GetGrace()),
			Running:   decodeEach(d, m.GetRunning(), (*decoder).task),
		}
	}, m)
}
