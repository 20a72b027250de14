package wire

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func AdminRoleToProto(r swarmnet.AdminRole) pb.AdminRole { return enumTo[pb.AdminRole](r) }

func AdminRoleFromProto(r pb.AdminRole) (swarmnet.AdminRole, error) {
	return decode((*decoder).adminRole, r)
}

func (d *decoder) adminRole(r pb.AdminRole) swarmnet.AdminRole {
	return enumFrom(d, "role", r, swarmnet.AdminFull)
}

func AdminCertToProto(c swarmnet.AdminCert) *pb.AdminCert {
	return &pb.AdminCert{
		Id: c.ID, Meta: metaTo(c.Meta), Name: text(c.Name), Role: AdminRoleToProto(c.Role), Expires: timeTo(c.Expires),
		Revoked: c.Revoked, IssuedBy: text(c.IssuedBy), Root: c.Root,
	}
}

func AdminCertFromProto(m *pb.AdminCert) (swarmnet.AdminCert, error) {
	return decode((*decoder).adminCert, m)
}

func (d *decoder) adminCert(m *pb.AdminCert) swarmnet.AdminCert {
	return swarmnet.AdminCert{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Role: d.adminRole(m.GetRole()),
		Expires: d.time("expires", m.GetExpires()), Revoked: m.GetRevoked(), IssuedBy: m.GetIssuedBy(),
		Root: m.GetRoot(),
	}
}
