package wire

import (
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// AdminRightsToProto returns the two fields in which messages have the rights of an admin.
func AdminRightsToProto(r model.AdminRights) (pb.AdminRole, *pb.StackScope) {
	if r.Scope == nil {
		return enumTo[pb.AdminRole](r.Role), nil
	}
	allow := each(r.Scope.Allow, func(g model.Grant) string { return text(string(g)) })
	return pb.AdminRole_ADMIN_ROLE_STACK, &pb.StackScope{Stacks: each(r.Scope.Stacks, text), Allow: allow}
}

// RightsMessage is a message with the rights of an admin.
type RightsMessage interface {
	GetRole() pb.AdminRole
	GetScope() *pb.StackScope
}

func AdminRightsFromProto(m RightsMessage) (model.AdminRights, error) {
	return decode((*decoder).adminRights, m)
}

func (d *decoder) adminRights(m RightsMessage) model.AdminRights {
	if m.GetRole() == pb.AdminRole_ADMIN_ROLE_STACK {
		allow := each(m.GetScope().GetAllow(), func(g string) model.Grant { return model.Grant(g) })
		return model.AdminRights{Scope: &model.StackScope{Stacks: m.GetScope().GetStacks(), Allow: allow}}
	}
	if m.GetScope() != nil {
		d.fail("a scope needs the role %s", model.StackRole)
	}
	return model.AdminRights{Role: enumFrom(d, "role", m.GetRole(), model.AdminFull)}
}

func AdminCertToProto(c model.AdminCert) *pb.AdminCert {
	role, scope := AdminRightsToProto(c.Rights())
	return &pb.AdminCert{
		Id: c.ID, Meta: metaTo(c.Meta), Name: text(c.Name), Role: role, Scope: scope, Expires: timeTo(c.Expires),
		Revoked: c.Revoked, IssuedBy: text(c.IssuedBy), Root: c.Root,
	}
}

func AdminCertFromProto(m *pb.AdminCert) (model.AdminCert, error) {
	return decode((*decoder).adminCert, m)
}

func (d *decoder) adminCert(m *pb.AdminCert) model.AdminCert {
	rights := d.adminRights(m)
	return model.AdminCert{
		ID: m.GetId(), Meta: d.meta(m.GetMeta()), Name: m.GetName(), Role: rights.Role, Scope: rights.Scope,
		Expires: d.time("expires", m.GetExpires()), Revoked: m.GetRevoked(), IssuedBy: m.GetIssuedBy(),
		Root: m.GetRoot(),
	}
}
