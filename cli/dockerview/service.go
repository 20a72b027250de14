package dockerview

import (
	"fmt"
	"net/netip"

	"github.com/swarmnet/swarmnet"
)

// Service returns the fields of `docker service inspect`.
func Service(s swarmnet.Service, status swarmnet.ServiceStatus, networks Networks) Object {
	vips := each(s.VIPs, func(v swarmnet.VIP) Object {
		bits := v.Addr.BitLen()
		if subnet := networks.subnet(v.Network, v.Addr.Is6()).Prefix; subnet.IsValid() {
			bits = subnet.Bits()
		}
		return Object{"NetworkID": v.Network, "Addr": netip.PrefixFrom(v.Addr, bits)}
	})
	o := Object{
		"Spec": serviceSpec(s.Spec), "PreviousSpec": nil, "UpdateStatus": nil,
		"Endpoint":      Object{"Spec": endpointSpec(s.Spec), "Ports": each(s.Ports, port), "VirtualIPs": vips},
		"ServiceStatus": Object{"RunningTasks": status.Running, "DesiredTasks": status.Desired},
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
		"NetworksAttachments": each(endpoints, func(e swarmnet.Endpoint) Object {
			network := Object{"ID": e.Network, "Spec": Object{"Name": networks.name(e.Network)}}
			return Object{"Network": network, "Addresses": e.Addrs}
		}),
	})
}

func serviceSpec(s swarmnet.ServiceSpec) Object {
	mode := Object{"Replicated": nil, "Global": nil}
	switch s.Mode {
	case swarmnet.Replicated:
		mode["Replicated"] = Object{"Replicas": s.Replicas}
	case swarmnet.Global:
		mode["Global"] = true // Docker has an empty object, which would be false in templates here
	}
	return Object{
		"Name": s.Name, "Labels": s.Labels, "Mode": mode, "TaskTemplate": taskTemplate(s.Task, s.Networks),
		"UpdateConfig": rollout(s.Update), "RollbackConfig": rollout(s.Rollback), "EndpointSpec": endpointSpec(s),
	}
}

func endpointSpec(s swarmnet.ServiceSpec) Object {
	return Object{"Mode": s.EndpointMode, "Ports": each(s.Ports, port)}
}

func port(p swarmnet.PortSpec) Object {
	return Object{"Protocol": p.Protocol, "TargetPort": p.Target, "PublishedPort": p.Published, "PublishMode": p.Mode}
}

func rollout(u swarmnet.UpdateConfig) Object {
	return Object{
		"Parallelism": u.Parallelism, "Delay": int64(u.Delay), "FailureAction": u.FailureAction,
		"Monitor": int64(u.Monitor), "MaxFailureRatio": u.MaxFailureRatio, "Order": u.Order,
	}
}

func taskTemplate(t swarmnet.TaskSpec, networks []swarmnet.NetworkAttachment) Object {
	program, args := splitCommand(t)
	r := t.Restart
	c := container(t)
	return Object{
		"ContainerSpec": Object{
			"Command": c.Entrypoint, "ReadOnly": c.ReadOnly, "Init": c.Init,
			"Image": program, "Args": args, "Env": t.Env, "Dir": t.Dir, "User": t.User, "Hostname": t.Hostname,
			"Labels": t.Labels, "StopSignal": t.StopSignal, "StopGracePeriod": int64(t.StopGracePeriod),
			"Healthcheck": healthcheck(t.Health), "Mounts": t.Mounts, "Sysctls": t.Sysctls, "Ulimits": t.Ulimits,
			"CapabilityAdd": t.Privileges.CapAdd, "CapabilityDrop": t.Privileges.CapDrop,
			"Hosts":     each(t.Hosts, func(h swarmnet.HostEntry) string { return h.Addr.String() + " " + h.Name }),
			"DNSConfig": Object{"Nameservers": t.DNS.Servers, "Search": t.DNS.Search, "Options": t.DNS.Options},
		},
		"RestartPolicy": Object{
			"Condition": r.Condition, "Delay": int64(r.Delay), "MaxAttempts": r.MaxAttempts, "Window": int64(r.Window),
		},
		"Placement": Object{
			"Constraints": t.Placement.Constraints, "MaxReplicas": t.Placement.MaxPerNode,
			"Preferences": each(t.Placement.Spread, func(key string) Object {
				return Object{"Spread": Object{"SpreadDescriptor": key}}
			}),
		},
		"Networks": each(networks, func(n swarmnet.NetworkAttachment) Object {
			return Object{"Target": n.Network, "Aliases": n.Aliases}
		}),
		"Resources": t.Resources, "ForceUpdate": t.ForceUpdate,
	}
}

// Image returns the image of a task, or else its program.
func Image(t swarmnet.TaskSpec) string {
	program, _ := splitCommand(t)
	return program
}

// container returns the settings of a container. A program of the host has those that come closest.
func container(t swarmnet.TaskSpec) swarmnet.Container {
	if t.Container == nil {
		return swarmnet.Container{Args: t.Command, Init: true}
	}
	return *t.Container
}

func splitCommand(t swarmnet.TaskSpec) (program string, args []string) {
	if c := t.Container; c != nil {
		return c.Image, c.Args
	}
	if len(t.Command) == 0 {
		return "", nil
	}
	return t.Command[0], t.Command[1:]
}

func healthcheck(check *swarmnet.HealthCheck) any {
	if check == nil {
		return nil
	}
	h := check.WithDefaults()
	test := append([]string{"CMD"}, h.Command...)
	if h.TCPPort != 0 {
		test = []string{"TCP", fmt.Sprint(h.TCPPort)}
	}
	if h.HTTPPath != "" {
		test = []string{"HTTP", fmt.Sprint(h.TCPPort, h.HTTPPath)}
	}
	return Object{
		"Test": test, "Interval": int64(h.Interval), "Timeout": int64(h.Timeout), "Retries": h.Retries,
		"StartPeriod": int64(h.StartPeriod),
	}
}
