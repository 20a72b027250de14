package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func NodeDiffToProto(d model.NodeDiff) *pb.NodeDiff {
	out := &pb.NodeDiff{Unknown: d.Unknown, Repaired: d.Repaired, Failures: PartFailuresToProto(d.Failures)}
	for _, x := range d.Differences {
		out.Differences = append(out.Differences, &pb.Difference{Part: x.Part, Surplus: x.Surplus, Object: x.Object})
	}
	return out
}

func NodeDiffFromProto(m *pb.NodeDiff) model.NodeDiff {
	out := model.NodeDiff{Unknown: m.GetUnknown(), Repaired: m.GetRepaired(), Failures: PartFailuresFromProto(m.GetFailures())}
	for _, x := range m.GetDifferences() {
		out.Differences = append(out.Differences, model.Difference{Part: x.GetPart(), Surplus: x.GetSurplus(), Object: x.GetObject()})
	}
	return out
}

func PartFailuresToProto(list []model.PartFailure) []*pb.PartFailure {
	return each(list, func(f model.PartFailure) *pb.PartFailure {
		return &pb.PartFailure{Part: text(f.Part), Why: text(f.Why)}
	})
}

func PartFailuresFromProto(m []*pb.PartFailure) []model.PartFailure {
	return each(m, func(f *pb.PartFailure) model.PartFailure {
		return model.PartFailure{Part: f.GetPart(), Why: f.GetWhy()}
	})
}
