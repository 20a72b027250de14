package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// FloatingSpecToProto converts the spec of a floating address.
func FloatingSpecToProto(s swarmnet.FloatingSpec) *pb.FloatingSpec {
	return &pb.FloatingSpec{
		Name: s.Name, Labels: labels(s.Labels), Ips: each(s.IPs, addrTo), Constraints: words(s.Constraints),
		Interface: s.Interface, Routed: s.Routed,
	}
}

// FloatingSpecFromProto converts the spec of a floating address.
func FloatingSpecFromProto(m *pb.FloatingSpec) (swarmnet.FloatingSpec, error) {
	return decode((*decoder).floatingSpec, m)
}

func (d *decoder) floatingSpec(m *pb.FloatingSpec) swarmnet.FloatingSpec {
	return swarmnet.FloatingSpec{
		Name: m.GetName(), Labels: labels(m.GetLabels()), Constraints: words(m.GetConstraints()),
		IPs: each(m.GetIps(), func(b []byte) netip.Addr { return d.addr("ips", b) }), Interface: m.GetInterface(),
		Routed: m.GetRouted(),
	}
}

// FloatingAddressToProto converts a floating address.
func FloatingAddressToProto(a swarmnet.FloatingAddress) *pb.FloatingAddress {
	m := &pb.FloatingAddress{
		Id: string(a.ID), Meta: metaTo(a.Meta), Spec: FloatingSpecToProto(a.Spec),
		Reports: FloatingReportsToProto(a.Reports),
	}
	if a.Move != (swarmnet.FloatingMove{}) {
		m.Move = &pb.FloatingMove{
			Number: a.Move.Number, From: string(a.Move.From), To: string(a.Move.To), At: timeTo(a.Move.At),
		}
	}
	if g := a.Grant; g != (swarmnet.FloatingGrant{}) {
		m.Grant = &pb.FloatingGrant{Number: g.Number, Node: string(g.Node), Done: g.Done}
	}
	return m
}

// FloatingAddressFromProto converts a floating address.
func FloatingAddressFromProto(m *pb.FloatingAddress) (swarmnet.FloatingAddress, error) {
	return decode((*decoder).floatingAddress, m)
}

func (d *decoder) floatingAddress(m *pb.FloatingAddress) swarmnet.FloatingAddress {
	move := m.GetMove()
	g := m.GetGrant()
	return swarmnet.FloatingAddress{
		ID: swarmnet.FloatingID(m.GetId()), Meta: d.meta(m.GetMeta()), Spec: d.floatingSpec(m.GetSpec()),
		Move: swarmnet.FloatingMove{
			Number: move.GetNumber(), From: swarmnet.NodeID(move.GetFrom()), To: swarmnet.NodeID(move.GetTo()),
			At: d.time("move.at", move.GetAt()),
		},
		Grant:   swarmnet.FloatingGrant{Number: g.GetNumber(), Node: swarmnet.NodeID(g.GetNode()), Done: g.GetDone()},
		Reports: d.floatingReports(m.GetReports()),
	}
}

// FloatingReportsToProto converts reports about floating addresses.
func FloatingReportsToProto(reports []swarmnet.FloatingReport) []*pb.FloatingReport {
	return each(reports, func(r swarmnet.FloatingReport) *pb.FloatingReport {
		m := &pb.FloatingReport{
			Address: string(r.Address), Node: string(r.Node), Since: timeTo(r.Since),
			Interface: text(r.Interface), Problem: text(r.Problem), NodeName: r.NodeName,
		}
		if c := r.Claim; c != (swarmnet.FloatingClaim{}) {
			m.Claim = &pb.FloatingClaim{Grant: c.Grant, Strength: c.Strength, Done: c.Done}
		}
		return m
	})
}

// FloatingReportsFromProto converts reports about floating addresses.
func FloatingReportsFromProto(in []*pb.FloatingReport) ([]swarmnet.FloatingReport, error) {
	return decode((*decoder).floatingReports, in)
}

func (d *decoder) floatingReports(in []*pb.FloatingReport) []swarmnet.FloatingReport {
	return each(in, func(m *pb.FloatingReport) swarmnet.FloatingReport {
		c := m.GetClaim()
		return swarmnet.FloatingReport{
			Address: swarmnet.FloatingID(m.GetAddress()), Interface: m.GetInterface(), Problem: m.GetProblem(),
			Node: swarmnet.NodeID(m.GetNode()), NodeName: m.GetNodeName(), Since: d.time("since", m.GetSince()),
			Claim: swarmnet.FloatingClaim{Grant: c.GetGrant(), Strength: c.GetStrength(), Done: c.GetDone()},
		}
	})
}
