package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// VolumeReportToProto converts a report.
func VolumeReportToProto(r model.VolumeReport) *pb.VolumeReport {
	return &pb.VolumeReport{
		Name: r.Name, Missing: r.Missing, HasData: r.HasData, Writing: r.Writing, Writer: text(r.Writer),
		Opened: timeTo(r.Opened), Written: timeTo(r.Written), Generation: r.Generation,
		Left: r.Left, Branch: text(r.Branch), Loss: r.Loss, Remote: r.Remote, Imported: r.Imported,
		Pristine: r.Pristine,
	}
}

func (d *decoder) volumeReport(m *pb.VolumeReport) model.VolumeReport {
	return model.VolumeReport{
		Name: m.GetName(), Missing: m.GetMissing(), HasData: m.GetHasData(), Writing: m.GetWriting(),
		Writer: m.GetWriter(), Opened: d.time("volume.opened", m.GetOpened()),
		Written: d.time("volume.written", m.GetWritten()), Generation: m.GetGeneration(),
		Left: m.GetLeft(), Branch: m.GetBranch(), Loss: m.GetLoss(), Remote: m.GetRemote(), Imported: m.GetImported(),
		Pristine: m.GetPristine(),
	}
}

// VolumeReportsToProto converts reports.
func VolumeReportsToProto(all []model.VolumeReport) []*pb.VolumeReport {
	return each(all, VolumeReportToProto)
}

// VolumeReportsFromProto converts reports.
func VolumeReportsFromProto(all []*pb.VolumeReport) ([]model.VolumeReport, error) {
	var d decoder
	out := decodeEach(&d, all, (*decoder).volumeReport)
	return out, d.err
}

// VolumeCopyToProto converts a copy.
func VolumeCopyToProto(c model.VolumeCopy) *pb.VolumeCopy {
	return &pb.VolumeCopy{
		Id: c.ID, Meta: metaTo(c.Meta), Node: string(c.Node), Report: VolumeReportToProto(c.VolumeReport),
		Outdated: c.Outdated, MovesTo: string(c.MovesTo), Move: c.Move, Forgotten: c.Forgotten, Restored: c.Restored,
	}
}

// VolumeCopyFromProto converts a copy.
func VolumeCopyFromProto(m *pb.VolumeCopy) (model.VolumeCopy, error) {
	return decode((*decoder).volumeCopy, m)
}

func (d *decoder) volumeCopy(m *pb.VolumeCopy) model.VolumeCopy {
	return model.VolumeCopy{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Node: model.NodeID(m.GetNode()),
		VolumeReport: d.volumeReport(m.GetReport()), Outdated: m.GetOutdated(),
		MovesTo: model.NodeID(m.GetMovesTo()), Move: m.GetMove(),
		Forgotten: m.GetForgotten(), Restored: m.GetRestored(),
	}
}
