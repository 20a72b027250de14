package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// ImageTagToProto converts the record of a tag.
func ImageTagToProto(t model.ImageTag) *pb.ImageTag {
	m := &pb.ImageTag{
		Id: t.ID, Meta: metaTo(t.Meta), Name: t.Name, Former: t.Former, Readers: convert[string](t.Readers),
		RegistryDigest: t.RegistryDigest, RegistryAssumed: t.RegistryAssumed,
	}
	for _, l := range t.Loads {
		m.Loads = append(m.Loads, &pb.ImageLoad{
			Digest: l.Digest, Platforms: l.Platforms, Nodes: convert[string](l.Nodes), By: l.By, At: timeTo(l.At),
		})
	}
	return m
}

// ImageTagFromProto converts the record of a tag.
func ImageTagFromProto(m *pb.ImageTag) (model.ImageTag, error) {
	return decode((*decoder).imageTag, m)
}

func (d *decoder) imageTag(m *pb.ImageTag) model.ImageTag {
	t := model.ImageTag{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Former: m.GetFormer(),
		RegistryDigest: m.GetRegistryDigest(), RegistryAssumed: m.GetRegistryAssumed(),
		Readers: convert[model.NodeID](m.GetReaders()),
	}
	for _, l := range m.GetLoads() {
		t.Loads = append(t.Loads, model.ImageLoad{
			Digest: l.GetDigest(), Platforms: l.GetPlatforms(), Nodes: convert[model.NodeID](l.GetNodes()),
			By: l.GetBy(), At: d.time("at", l.GetAt()),
		})
	}
	return t
}
