package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func RoleToProto(r model.Role) pb.Role { return enumTo[pb.Role](r) }

// RoleFromProto converts a role. If it is unspecified, it returns the worker role.
func RoleFromProto(r pb.Role) (model.Role, error) {
	return decode((*decoder).role, r)
}

func (d *decoder) role(r pb.Role) model.Role { return enumFrom(d, "role", r, model.RoleManager) }

func AvailabilityToProto(a model.Availability) pb.Availability {
	return enumTo[pb.Availability](a)
}

// AvailabilityFromProto converts an availability. If it is unspecified, it returns active.
func AvailabilityFromProto(a pb.Availability) (model.Availability, error) {
	return decode((*decoder).availability, a)
}

func (d *decoder) availability(a pb.Availability) model.Availability {
	return enumFrom(d, "availability", a, model.AvailabilityDrain)
}

func NodeSpecToProto(s model.NodeSpec) *pb.NodeSpec {
	return &pb.NodeSpec{
		Name: s.Name, Labels: labels(s.Labels), Role: RoleToProto(s.Role), Availability: AvailabilityToProto(s.Availability),
	}
}

func NodeSpecFromProto(m *pb.NodeSpec) (model.NodeSpec, error) {
	return decode((*decoder).nodeSpec, m)
}

func (d *decoder) nodeSpec(m *pb.NodeSpec) model.NodeSpec {
	return model.NodeSpec{
		Name: m.GetName(), Labels: labels(m.GetLabels()), Role: d.role(m.GetRole()), Availability: d.availability(m.GetAvailability()),
	}
}

func NodeDescriptionToProto(n model.NodeDescription) *pb.NodeDescription {
	m := &pb.NodeDescription{
		Hostname: text(n.Hostname), Version: text(n.Version), Os: text(n.OS), Arch: text(n.Arch), Kernel: text(n.Kernel),
		Vtep: addrTo(n.VTEP), ApiAddr: n.APIAddr, UnderlayMtu: uint32(max(n.UnderlayMTU, 0)),
		Features: words(n.Features), GossipPubKey: octets(n.GossipPubKey),
		Balancer: text(n.Balancer), BalancerWhy: text(n.BalancerWhy), Routes: each(n.Routes, prefixTo),
		FeatureLevel: n.FeatureLevel, Resources: resourcesTo(n.Resources), Controllers: words(n.Controllers),
		DockerStore: n.DockerStore,
		Containerd:  n.Containerd, LeastForPorts: n.LeastForPorts, LeastForVips: n.LeastForVIPs,
		Wireguard: text(n.WireGuard), WireguardPubKey: octets(n.WireGuardPubKey), Mac: macTo(n.MAC),
		DaemonMemory: n.DaemonMemory, OutboundOnly: n.OutboundOnly, SeenFrom: addrTo(n.SeenFrom),
		RoundTrip: durationTo(n.RoundTrip), LocalAddr: addrTo(n.LocalAddr), CdiDevices: words(n.CDIDevices),
		Links: each(n.Links, linkTo), Parents: labels(n.Parents), CloudAddr: addrTo(n.CloudAddr),
	}
	if n.GossipAddr.IsValid() {
		m.GossipAddr = n.GossipAddr.String()
	}
	return m
}

func NodeDescriptionFromProto(m *pb.NodeDescription) (model.NodeDescription, error) {
	return decode((*decoder).nodeDescription, m)
}

func (d *decoder) nodeDescription(m *pb.NodeDescription) model.NodeDescription {
	n := model.NodeDescription{
		Hostname: m.GetHostname(), Version: m.GetVersion(), OS: m.GetOs(), Arch: m.GetArch(), Kernel: m.GetKernel(),
		VTEP: d.addr("description.vtep", m.GetVtep()), APIAddr: m.GetApiAddr(),
		UnderlayMTU: int(d.max("description.underlay_mtu", m.GetUnderlayMtu(), 1<<20)),
		Features:    words(m.GetFeatures()), GossipPubKey: octets(m.GetGossipPubKey()),
		Balancer: m.GetBalancer(), BalancerWhy: m.GetBalancerWhy(),
		Routes:       each(m.GetRoutes(), func(p *pb.Prefix) netip.Prefix { return d.prefix("description.routes", p) }),
		FeatureLevel: m.GetFeatureLevel(),
		Resources:    resourcesFrom(m.GetResources()), Controllers: words(m.GetControllers()),
		DockerStore: m.GetDockerStore(),
		Containerd:  m.GetContainerd(), LeastForPorts: m.GetLeastForPorts(), LeastForVIPs: m.GetLeastForVips(),
		WireGuard: m.GetWireguard(), WireGuardPubKey: octets(m.GetWireguardPubKey()),
		MAC: d.mac("description.mac", m.GetMac()), DaemonMemory: m.GetDaemonMemory(),
		OutboundOnly: m.GetOutboundOnly(), SeenFrom: d.addr("description.seen_from", m.GetSeenFrom()),
		RoundTrip: d.duration("description.round_trip", m.GetRoundTrip()),
		LocalAddr: d.addr("description.local_addr", m.GetLocalAddr()), CDIDevices: words(m.GetCdiDevices()),
		Links: each(m.GetLinks(), d.link), Parents: labels(m.GetParents()),
		CloudAddr: d.addr("description.cloud_addr", m.GetCloudAddr()),
	}
	if s := m.GetGossipAddr(); s != "" {
		a, err := netip.ParseAddrPort(s)
		if err != nil {
			d.fail("description.gossip_addr: %q is not ADDRESS:PORT", s)
		}
		n.GossipAddr = a
	}
	return n
}

func NodeStatusToProto(s model.NodeStatus) *pb.NodeStatus {
	return &pb.NodeStatus{
		State: enumTo[pb.NodeState](s.State), Message: text(s.Message), Since: timeTo(s.Since), Manager: string(s.Manager),
		Awaited: timeTo(s.Awaited), Stopping: pb.Stopping(s.Stopping),
	}
}

func NodeStatusFromProto(m *pb.NodeStatus) (model.NodeStatus, error) {
	return decode((*decoder).nodeStatus, m)
}

func (d *decoder) nodeStatus(m *pb.NodeStatus) model.NodeStatus {
	return model.NodeStatus{
		State: enumFrom(d, "node state", m.GetState(), model.NodeDown), Message: m.GetMessage(),
		Since: d.time("status.since", m.GetSince()), Manager: model.NodeID(m.GetManager()),
		Awaited:  d.time("status.awaited", m.GetAwaited()),
		Stopping: enumFrom(d, "stopping", m.GetStopping()+1, model.StopsHost),
	}
}

func NodeToProto(n model.Node) *pb.Node {
	return &pb.Node{
		Id: string(n.ID), Meta: metaTo(n.Meta), Spec: NodeSpecToProto(n.Spec),
		Description: NodeDescriptionToProto(n.Description), Status: NodeStatusToProto(n.Status),
		Index: uint32(n.Index), Epoch: n.Epoch, RaftId: n.RaftID, Role: RoleToProto(n.Role),
		Ingress: each(n.Ingress, prefixTo), CertSerial: n.CertSerial, RootStage: n.RootStage,
		Applied: n.Applied, Degraded: DegradedPortsToProto(n.Degraded),
		Failures: PartFailuresToProto(n.Failures), SpecUpdated: n.SpecUpdated,
		VolumesPending: n.VolumesPending, Original: machineTo(n.Original), Paths: PeerPathsToProto(n.Paths),
		SwitchReport: SwitchReportToProto(n.SwitchReport),
	}
}

func NodeFromProto(m *pb.Node) (model.Node, error) { return decode((*decoder).node, m) }

func (d *decoder) node(m *pb.Node) model.Node {
	return model.Node{
		ID: model.NodeID(m.GetId()), Meta: d.meta(m.GetMeta()), Spec: d.nodeSpec(m.GetSpec()),
		Description: d.nodeDescription(m.GetDescription()), Status: d.nodeStatus(m.GetStatus()),
		Index: d.port("node.index", m.GetIndex()), Epoch: m.GetEpoch(), RaftID: m.GetRaftId(), Role: d.role(m.GetRole()),
		Ingress:    each(m.GetIngress(), func(p *pb.Prefix) netip.Prefix { return d.prefix("node.ingress", p) }),
		CertSerial: m.GetCertSerial(), RootStage: m.GetRootStage(),
		Applied: m.GetApplied(), Degraded: decodeEach(d, m.GetDegraded(), (*decoder).degradedPort),
		Failures: PartFailuresFromProto(m.GetFailures()), SpecUpdated: m.GetSpecUpdated(),
		VolumesPending: m.GetVolumesPending(), Original: d.machine(m.GetOriginal()),
		Paths: PeerPathsFromProto(m.GetPaths()), SwitchReport: SwitchReportFromProto(m.GetSwitchReport()),
	}
}

func PeerPathsToProto(list []model.PeerPath) []*pb.PeerPath {
	return each(list, func(p model.PeerPath) *pb.PeerPath {
		return &pb.PeerPath{Node: text(p.Node), Kind: text(string(p.Kind)), Via: text(p.Via)}
	})
}

func PeerPathsFromProto(list []*pb.PeerPath) []model.PeerPath {
	return each(list, func(p *pb.PeerPath) model.PeerPath {
		return model.PeerPath{Node: p.GetNode(), Kind: model.PathKind(p.GetKind()), Via: p.GetVia()}
	})
}

func DegradedPortsToProto(ports []model.DegradedPort) []*pb.DegradedPort {
	return each(ports, func(p model.DegradedPort) *pb.DegradedPort {
		return &pb.DegradedPort{Protocol: enumTo[pb.Protocol](p.Protocol), Published: uint32(p.Published), HostIp: addrTo(p.HostIP), Why: text(p.Why)}
	})
}

func DegradedPortsFromProto(m []*pb.DegradedPort) ([]model.DegradedPort, error) {
	return decode(func(d *decoder, m []*pb.DegradedPort) []model.DegradedPort {
		return decodeEach(d, m, (*decoder).degradedPort)
	}, m)
}

func (d *decoder) degradedPort(m *pb.DegradedPort) model.DegradedPort {
	return model.DegradedPort{
		Protocol: enumFrom(d, "protocol", m.GetProtocol(), model.SCTP), Published: d.port("port.published", m.GetPublished()),
		HostIP: d.addr("port.host_ip", m.GetHostIp()), Why: m.GetWhy(),
	}
}

func machineTo(m *model.Machine) *pb.Machine {
	if m == nil {
		return nil
	}
	return &pb.Machine{Hostname: m.Hostname, Addr: addrTo(m.Addr)}
}

func (d *decoder) machine(m *pb.Machine) *model.Machine {
	if m == nil {
		return nil
	}
	return &model.Machine{Hostname: m.GetHostname(), Addr: d.addr("machine.addr", m.GetAddr())}
}

func SwitchReportToProto(r model.SwitchReport) *pb.SwitchReport {
	if r.Equal(model.SwitchReport{}) {
		return nil
	}
	return &pb.SwitchReport{Revision: r.Revision, NoTunnel: words(r.NoTunnel), OnlyTunnel: words(r.OnlyTunnel)}
}

func SwitchReportFromProto(m *pb.SwitchReport) model.SwitchReport {
	return model.SwitchReport{Revision: m.GetRevision(), NoTunnel: words(m.GetNoTunnel()), OnlyTunnel: words(m.GetOnlyTunnel())}
}
