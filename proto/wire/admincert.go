package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func AdminRoleToProto(r model.AdminRole) pb.AdminRole { return enumTo[pb.AdminRole](r) }

func AdminRoleFromProto(r pb.AdminRole) (model.AdminRole, error) {
	return decode((*decoder).adminRole, r)
}

func (d *decoder) adminRole(r pb.AdminRole) model.AdminRole {
	return enumFrom(d, "role", r, model.AdminFull)
}

func AdminCertToProto(c model.AdminCert) *pb.AdminCert {
	return &pb.AdminCert{
		Id: c.ID, Meta: metaTo(c.Meta), Name: text(c.Name), Role: AdminRoleToProto(c.Role), Expires: timeTo(c.Expires),
		Revoked: c.Revoked, IssuedBy: text(c.IssuedBy), Root: c.Root,
	}
}

func AdminCertFromProto(m *pb.AdminCert) (model.AdminCert, error) {
	return decode((*decoder).adminCert, m)
}

func (d *decoder) adminCert(m *pb.AdminCert) model.AdminCert {
	return model.AdminCert{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Role: d.adminRole(m.GetRole()),
		Expires: d.time("expires", m.GetExpires()), Revoked: m.GetRevoked(), IssuedBy: m.GetIssuedBy(),
		Root: m.GetRoot(),
	}
}
