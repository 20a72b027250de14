package dockerapi

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) showTasks(control pb.ControlClient, services serviceMap, tasks []model.Task,
	endpoints []model.Endpoint,
) ([]swarm.Task, error) {
	r, ofTask := newRelated(), map[model.TaskID][]model.Endpoint{}
	for _, e := range endpoints {
		ofTask[e.Task] = append(ofTask[e.Task], e)
	}
	for _, t := range tasks {
		r.needSecrets(t.Spec)
		for _, e := range ofTask[t.ID] {
			r.needNetwork(e.Network)
		}
	}
	if err := r.read(c, control); err != nil {
		return nil, err
	}
	networks := map[model.NetworkID]swarm.Network{}
	for id, n := range r.networks {
		networks[id] = networkOfTask(n)
	}
	out := make([]swarm.Task, len(tasks))
	for i, t := range tasks {
		out[i] = showTask(t, services[t.In()])
		dockerspec.SetSecretIDs(out[i].Spec, r.secretID)
		for _, e := range ofTask[t.ID] {
			a := swarm.NetworkAttachment{Network: networks[e.Network]}
			for _, p := range e.Addrs {
				if p.Addr().Is4() { // proxies take the last address
					a.Addresses = append(a.Addresses, p)
				}
			}
			out[i].NetworksAttachments = append(out[i].NetworksAttachments, a)
		}
	}
	return out, nil
}

func showTask(t model.Task, s model.Service) swarm.Task {
	d := swarm.Task{
		ID: string(t.ID), Meta: meta(t.Meta), Annotations: annotations("", nil),
		Spec:      dockerspec.ToDocker(model.ServiceSpec{Task: t.Spec, Networks: t.Networks}).TaskTemplate,
		ServiceID: string(t.In()), Slot: int(t.Slot), NodeID: string(t.Node),
		DesiredState: swarm.TaskState(ops.SwarmDesiredState(t, s)),
		Status: swarm.TaskStatus{
			Timestamp: t.Status.At, State: swarm.TaskState(t.Status.State.String()), Message: t.Status.Message,
			Err: t.Status.Err,
		},
	}
	if t.Status.State == model.TaskPending && d.Status.Err == "" { // `docker service ps` shows only Err
		d.Status.Err = t.Status.Message
	}
	if t.Status.State >= model.TaskStarting {
		d.Status.ContainerStatus = &swarm.ContainerStatus{
			ContainerID: string(t.ID), PID: t.Status.PID, ExitCode: t.Status.ExitCode,
		}
	}
	if t.Status.State == model.TaskRunning {
		inMesh := func(p model.PortSpec) bool { return p.Mode != model.PublishHost }
		d.Status.PortStatus.Ports = dockerspec.Ports(slices.DeleteFunc(t.Ports, inMesh))
	}
	if s.Spec.Mode.IsJob() {
		d.Slot = max(0, d.Slot-1) // Swarm counts those of a job from 0, and its CLI ignores the last one otherwise
		d.JobIteration = &swarm.Version{Index: min(t.SpecVersion, s.Update.SpecVersion)}
	}
	return d
}

func networkOfTask(n model.Network) swarm.Network {
	s := n.Spec
	ipam := &swarm.IPAMOptions{Driver: swarm.Driver{Name: "default"}}
	for _, sub := range n.Subnets {
		ipam.Configs = append(ipam.Configs,
			swarm.IPAMConfig{Subnet: sub.Prefix, Range: sub.Range, Gateway: sub.Gateway})
	}
	return swarm.Network{
		ID: string(n.ID), Meta: meta(n.Meta), IPAMOptions: ipam,
		DriverState: swarm.Driver{Name: s.Driver, Options: dockerspec.NetworkOptions(n)},
		Spec: swarm.NetworkSpec{
			Annotations: annotations(s.Name, s.Labels), DriverConfiguration: &swarm.Driver{Name: s.Driver},
			IPv6Enabled: s.IPv6, Internal: s.Internal, Attachable: s.Attachable, Ingress: s.Ingress, Scope: "swarm",
		},
	}
}
