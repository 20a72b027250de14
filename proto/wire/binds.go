package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func bindReportTo(r model.BindReport) *pb.BindReport {
	return &pb.BindReport{
		Path: text(r.Path), State: enumTo[pb.BindState](r.State), Remote: r.Remote, Storage: r.Storage, Digest: r.Digest,
		Chosen: timeTo(r.Chosen), LeftFor: text(r.LeftFor), Owner: folderOwnerTo(r.Owner),
	}
}

func (d *decoder) bindReport(m *pb.BindReport) model.BindReport {
	return model.BindReport{
		Path: m.GetPath(), State: enumFrom(d, "bind state", m.GetState(), model.BindUnmounted), Remote: m.GetRemote(),
		Storage: m.GetStorage(), Digest: m.GetDigest(), Chosen: d.time("bind.chosen", m.GetChosen()),
		LeftFor: m.GetLeftFor(), Owner: folderOwnerFrom(m.GetOwner()),
	}
}

// BindReportsToProto converts reports.
func BindReportsToProto(all []model.BindReport) []*pb.BindReport { return each(all, bindReportTo) }

// BindReportsFromProto converts reports.
func BindReportsFromProto(all []*pb.BindReport) ([]model.BindReport, error) {
	var d decoder
	out := decodeEach(&d, all, (*decoder).bindReport)
	return out, d.err
}

// BindSourceToProto converts a record.
func BindSourceToProto(s model.BindSource) *pb.BindSource {
	return &pb.BindSource{
		Id: s.ID, Meta: metaTo(s.Meta), Node: string(s.Node), Report: bindReportTo(s.BindReport), Stranded: s.Stranded,
	}
}

// BindSourceFromProto converts a record.
func BindSourceFromProto(m *pb.BindSource) (model.BindSource, error) {
	return decode((*decoder).bindSource, m)
}

func (d *decoder) bindSource(m *pb.BindSource) model.BindSource {
	return model.BindSource{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Node: model.NodeID(m.GetNode()), BindReport: d.bindReport(m.GetReport()),
		Stranded: m.GetStranded(),
	}
}

func folderOwnerTo(o model.FolderOwner) *pb.FolderOwner {
	if o == (model.FolderOwner{}) {
		return nil
	}
	return &pb.FolderOwner{Uid: o.UID, Gid: o.GID, Mode: o.Mode}
}

func folderOwnerFrom(m *pb.FolderOwner) model.FolderOwner {
	return model.FolderOwner{UID: m.GetUid(), GID: m.GetGid(), Mode: m.GetMode()}
}

// FoldersToProto converts folders.
func FoldersToProto(all []model.Folder) []*pb.Folder {
	return each(all, func(f model.Folder) *pb.Folder {
		return &pb.Folder{Path: text(f.Path), Owner: folderOwnerTo(f.Owner)}
	})
}

// FoldersFromProto converts folders.
func FoldersFromProto(all []*pb.Folder) []model.Folder {
	return each(all, func(m *pb.Folder) model.Folder {
		return model.Folder{Path: m.GetPath(), Owner: folderOwnerFrom(m.GetOwner())}
	})
}
