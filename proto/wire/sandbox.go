package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func SandboxSpecToProto(s model.SandboxSpec) *pb.SandboxSpec {
	return &pb.SandboxSpec{
		Name: s.Name, Task: TaskSpecToProto(s.Task), Mode: enumTo[pb.NetworkMode](s.Mode), SharedWith: string(s.SharedWith),
		Links: words(s.Links), DeviceRules: words(s.DeviceRules), TmpfsOptions: labels(s.TmpfsOptions),
		Networks: each(s.Networks, attachmentTo), Ports: each(s.Ports, portTo),
		AutoRemove: s.AutoRemove, StartWithDaemon: s.StartWithDaemon, DockerForm: s.DockerForm,
	}
}

func SandboxSpecFromProto(m *pb.SandboxSpec) (model.SandboxSpec, error) {
	return decode((*decoder).sandboxSpec, m)
}

func (d *decoder) sandboxSpec(m *pb.SandboxSpec) model.SandboxSpec {
	return model.SandboxSpec{
		Name: m.GetName(), Task: d.taskSpec(m.GetTask()), Mode: enumFrom(d, "network mode", m.GetMode(), model.ModeShared),
		SharedWith: model.TaskID(m.GetSharedWith()), Links: words(m.GetLinks()),
		DeviceRules: words(m.GetDeviceRules()), TmpfsOptions: labels(m.GetTmpfsOptions()),
		Networks: decodeEach(d, m.GetNetworks(), (*decoder).attachment), Ports: decodeEach(d, m.GetPorts(), (*decoder).portSpec),
		AutoRemove: m.GetAutoRemove(), StartWithDaemon: m.GetStartWithDaemon(), DockerForm: m.GetDockerForm(),
	}
}

// SandboxToProto converts a sandbox. It does not set the service's name, because model.Sandbox has none.
func SandboxToProto(s model.Sandbox) *pb.Sandbox {
	return &pb.Sandbox{
		Id: string(s.ID), Meta: metaTo(s.Meta), Spec: SandboxSpecToProto(s.Spec), Wanted: s.Wanted,
		Endpoints: each(s.Endpoints, EndpointToProto), Ports: each(s.Ports, portTo), Paused: s.Paused,
		State: enumTo[pb.SandboxState](s.State), Restarts: s.Restarts, Status: TaskStatusToProto(s.Status),
		Started: timeTo(s.Started), Finished: timeTo(s.Finished), Adoption: adoptionTo(s.Adoption),
		ServiceId: string(s.ServiceID),
	}
}

func SandboxFromProto(m *pb.Sandbox) (model.Sandbox, error) {
	return decode((*decoder).sandbox, m)
}

func (d *decoder) sandbox(m *pb.Sandbox) model.Sandbox {
	return model.Sandbox{
		ID: model.TaskID(m.GetId()), Meta: d.meta(m.GetMeta()), Spec: d.sandboxSpec(m.GetSpec()), Wanted: m.GetWanted(),
		Endpoints: decodeEach(d, m.GetEndpoints(), (*decoder).endpoint), Ports: decodeEach(d, m.GetPorts(), (*decoder).portSpec),
		State:    enumFrom(d, "sandbox state", m.GetState(), model.SandboxExited),
		Restarts: m.GetRestarts(), Status: d.taskStatus(m.GetStatus()), Paused: m.GetPaused(),
		Started: d.time("sandbox.started", m.GetStarted()), Finished: d.time("sandbox.finished", m.GetFinished()),
		Adoption: d.adoption(m.GetAdoption()), ServiceID: model.ServiceID(m.GetServiceId()),
	}
}

func NetworkAttachmentToProto(a model.NetworkAttachment) *pb.NetworkAttachment {
	return attachmentTo(a)
}

func NetworkAttachmentFromProto(m *pb.NetworkAttachment) (model.NetworkAttachment, error) {
	return decode((*decoder).attachment, m)
}

func attachmentTo(a model.NetworkAttachment) *pb.NetworkAttachment {
	return &pb.NetworkAttachment{
		Network: string(a.Network), Aliases: words(a.Aliases), ChosenAddrs: each(a.ChosenAddrs, addrTo),
		Addrs: each(a.Addrs, addrTo), Mac: macTo(a.MAC), GatewayPriority: int32(a.GatewayPriority),
	}
}

func (d *decoder) attachment(m *pb.NetworkAttachment) model.NetworkAttachment {
	return model.NetworkAttachment{
		Network: model.NetworkID(m.GetNetwork()), Aliases: words(m.GetAliases()),
		ChosenAddrs: each(m.GetChosenAddrs(), func(b []byte) netip.Addr { return d.addr("chosen_addrs", b) }),
		EndpointSettings: model.EndpointSettings{
			Addrs: each(m.GetAddrs(), func(b []byte) netip.Addr { return d.addr("attachment.addrs", b) }),
			MAC:   d.mac("attachment.mac", m.GetMac()), GatewayPriority: int(m.GetGatewayPriority()),
		},
	}
}
