package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// FloatingSpecToProto converts the spec of a floating address.
func FloatingSpecToProto(s model.FloatingSpec) *pb.FloatingSpec {
	return &pb.FloatingSpec{
		Name: s.Name, Labels: labels(s.Labels), Ips: each(s.IPs, addrTo), Constraints: words(s.Constraints),
		Interface: s.Interface, Routed: s.Routed,
	}
}

// FloatingSpecFromProto converts the spec of a floating address.
func FloatingSpecFromProto(m *pb.FloatingSpec) (model.FloatingSpec, error) {
	return decode((*decoder).floatingSpec, m)
}

func (d *decoder) floatingSpec(m *pb.FloatingSpec) model.FloatingSpec {
	return model.FloatingSpec{
		Name: m.GetName(), Labels: labels(m.GetLabels()), Constraints: words(m.GetConstraints()),
		IPs: each(m.GetIps(), func(b []byte) netip.Addr { return d.addr("ips", b) }), Interface: m.GetInterface(),
		Routed: m.GetRouted(),
	}
}

// FloatingAddressToProto converts a floating address.
func FloatingAddressToProto(a model.FloatingAddress) *pb.FloatingAddress {
	m := &pb.FloatingAddress{
		Id: string(a.ID), Meta: metaTo(a.Meta), Spec: FloatingSpecToProto(a.Spec),
		Reports: FloatingReportsToProto(a.Reports),
	}
	if a.Move != (model.FloatingMove{}) {
		m.Move = &pb.FloatingMove{
			Number: a.Move.Number, From: string(a.Move.From), To: string(a.Move.To), At: timeTo(a.Move.At),
		}
	}
	if g := a.Grant; g != (model.FloatingGrant{}) {
		m.Grant = &pb.FloatingGrant{Number: g.Number, Node: string(g.Node), Done: g.Done}
	}
	return m
}

// FloatingAddressFromProto converts a floating address.
func FloatingAddressFromProto(m *pb.FloatingAddress) (model.FloatingAddress, error) {
	return decode((*decoder).floatingAddress, m)
}

func (d *decoder) floatingAddress(m *pb.FloatingAddress) model.FloatingAddress {
	move := m.GetMove()
	g := m.GetGrant()
	return model.FloatingAddress{
		ID: model.FloatingID(m.GetId()), Meta: d.meta(m.GetMeta()), Spec: d.floatingSpec(m.GetSpec()),
		Move: model.FloatingMove{
			Number: move.GetNumber(), From: model.NodeID(move.GetFrom()), To: model.NodeID(move.GetTo()),
			At: d.time("move.at", move.GetAt()),
		},
		Grant:   model.FloatingGrant{Number: g.GetNumber(), Node: model.NodeID(g.GetNode()), Done: g.GetDone()},
		Reports: d.floatingReports(m.GetReports()),
	}
}

// FloatingReportsToProto converts reports about floating addresses.
func FloatingReportsToProto(reports []model.FloatingReport) []*pb.FloatingReport {
	return each(reports, func(r model.FloatingReport) *pb.FloatingReport {
		m := &pb.FloatingReport{
			Address: string(r.Address), Node: string(r.Node), Since: timeTo(r.Since),
			Interface: text(r.Interface), Problem: text(r.Problem), NodeName: r.NodeName,
		}
		if c := r.Claim; c != (model.FloatingClaim{}) {
			m.Claim = &pb.FloatingClaim{Grant: c.Grant, Strength: c.Strength, Done: c.Done}
		}
		return m
	})
}

// FloatingReportsFromProto converts reports about floating addresses.
func FloatingReportsFromProto(in []*pb.FloatingReport) ([]model.FloatingReport, error) {
	return decode((*decoder).floatingReports, in)
}

func (d *decoder) floatingReports(in []*pb.FloatingReport) []model.FloatingReport {
	return each(in, func(m *pb.FloatingReport) model.FloatingReport {
		c := m.GetClaim()
		return model.FloatingReport{
			Address: model.FloatingID(m.GetAddress()), Interface: m.GetInterface(), Problem: m.GetProblem(),
			Node: model.NodeID(m.GetNode()), NodeName: m.GetNodeName(), Since: d.time("since", m.GetSince()),
			Claim: model.FloatingClaim{Grant: c.GetGrant(), Strength: c.GetStrength(), Done: c.GetDone()},
		}
	})
}
