package dockerview

import (
	"net/netip"
	"reflect"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// Service returns the fields of `docker service inspect`.
func Service(s swarmnet.Service, status swarmnet.ServiceStatus, networks Networks) Object {
	vips := ordered.Map(s.VIPs, func(v swarmnet.VIP) Object {
		bits := v.Addr.BitLen()
		if sub, ok := networks[v.Network].SubnetOf(v.Addr); ok {
			bits = sub.Prefix.Bits()
		}
		return Object{"NetworkID": v.Network, "Addr": netip.PrefixFrom(v.Addr, bits)}
	})
	spec, ports := serviceSpec(s.Spec), expand(reflect.ValueOf(dockerspec.Ports(s.Ports)))
	o := Object{
		"Spec": spec, "PreviousSpec": nil, "UpdateStatus": nil,
		"Endpoint": Object{"Spec": spec["EndpointSpec"], "Ports": ports, "VirtualIPs": vips},
		"ServiceStatus": Object{
			"RunningTasks": status.Running, "DesiredTasks": status.Desired, "CompletedTasks": status.Completed,
		},
	}
	if s.Previous != nil {
		o["PreviousSpec"] = serviceSpec(*s.Previous)
	}
	if u := s.Update; u.State != swarmnet.UpdateNone {
		o["UpdateStatus"] = Object{
			"State": u.State, "StartedAt": u.Started, "CompletedAt": u.Completed, "Message": u.Message,
		}
	}
	return withMeta(s.Meta, o)
}

// Task returns the fields of `docker inspect` for a task.
func Task(t swarmnet.Task, endpoints []swarmnet.Endpoint, networks Networks) Object {
	return withMeta(t.Meta, Object{
		"ServiceID": t.Service, "NodeID": t.Node, "DesiredState": t.Desired, "Spec": taskTemplate(t.Spec, t.Networks),
		"Status": Object{
			"Timestamp":       t.Status.At,
			"ContainerStatus": Object{"ContainerID": t.ID, "PID": t.Status.PID, "ExitCode": t.Status.ExitCode},
		},
		"NetworksAttachments": ordered.Map(endpoints, func(e swarmnet.Endpoint) Object {
			network := Object{"ID": e.Network, "Spec": Object{"Name": networks.name(e.Network)}}
			return Object{"Network": network, "Addresses": e.Addrs}
		}),
	})
}

func serviceSpec(s swarmnet.ServiceSpec) Object {
	s.DockerForm = "" // the view does not depend on how a client has spelled the spec
	d := dockerspec.ToDocker(s)
	mode := Object{"Replicated": nil, "Global": nil, "ReplicatedJob": nil, "GlobalJob": nil}
	switch s.Mode {
	case swarmnet.Replicated:
		mode = pick(d.Mode, "Replicated", mode)
	case swarmnet.Global:
		mode["Global"] = true // Docker has an empty object, which would be false in templates here
	case swarmnet.ReplicatedJob:
		mode = pick(d.Mode, "ReplicatedJob", mode)
	case swarmnet.GlobalJob:
		mode["GlobalJob"] = true
	}
	if s.DrainDelay != 0 || s.HasBalancing() || s.HasEgressPolicy() {
		s.Labels = d.Labels
	}
	const rollout = "Parallelism Delay FailureAction Monitor Order" // Docker's ratio has only 32 bits
	return pick(d, "EndpointSpec", Object{
		"Name": d.Name, "Labels": s.Labels, "Mode": mode, "TaskTemplate": taskTemplate(s.Task, s.Networks),
		"UpdateConfig":   pick(d.UpdateConfig, rollout, Object{"MaxFailureRatio": s.Update.MaxFailureRatio}),
		"RollbackConfig": pick(d.RollbackConfig, rollout, Object{"MaxFailureRatio": s.Rollback.MaxFailureRatio}),
	})
}
