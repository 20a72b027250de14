package dockerview

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// Container returns the fields of `docker inspect` for a sandbox. bound are its published ports, each with its HostIP.
func Container(s swarmnet.Sandbox, bound []swarmnet.PortSpec, networks Networks) Object {
	t := s.Spec.Task
	program, args := splitCommand(t)
	config, host := settings(s, networks)
	return Object{
		"Id": s.ID, "Name": "/" + s.Spec.Name, "Created": stamp(s.Meta.CreatedAt), "RestartCount": s.Restarts,
		"Path": program, "Args": args, "Image": program,
		"State": state(s), "HostConfig": host, "Config": config,
		"NetworkSettings": networkSettings(s.Endpoints, bound, networks),
		"Mounts": ordered.Map(t.Mounts, func(m swarmnet.Mount) Object {
			name := ""
			if m.Type == swarmnet.MountVolume {
				name = m.Source
			}
			ofSystem := m.Type == swarmnet.MountBind && binds.OfHost(m.Source) // it holds no data to back up
			return Object{
				"Type": m.Type, "Name": name, "Source": m.Source, "Destination": m.Target, "RW": !m.ReadOnly,
				"Propagation": m.Propagation, "Subpath": m.Subpath, "OfSystem": ofSystem,
			}
		}),
	}
}

func state(s swarmnet.Sandbox) Object {
	running, restarting := s.State == swarmnet.SandboxRunning, s.State == swarmnet.SandboxRestarting
	o := Object{
		"Status": s.State, "Running": running || restarting, "Restarting": restarting, "Paused": s.Paused,
		"Dead": false, "Pid": 0, "ExitCode": s.Status.ExitCode, "Error": s.Status.Err, "Health": nil,
		"StartedAt": stamp(s.Started), "FinishedAt": stamp(s.Finished),
	}
	if running {
		o["Pid"] = s.Status.PID
	}
	if s.Spec.Task.Health != nil || s.Status.Health != swarmnet.HealthNone { // the image may have the check
		o["Health"] = Object{"Status": s.Status.Health}
	}
	return o
}

// bindings returns the host's side of ports by their targets, such as "80/tcp".
func bindings(ports []swarmnet.PortSpec) map[string][]Object {
	out := map[string][]Object{}
	for target, bound := range dockerspec.PortsToDocker(ports) {
		for _, b := range bound {
			out[target.String()] = append(out[target.String()], Object{"HostIp": b.HostIP, "HostPort": b.HostPort})
		}
	}
	return out
}

// networkSettings has each endpoint by the name of its network. The one on the predefined bridge is also at the top.
func networkSettings(endpoints []swarmnet.Endpoint, bound []swarmnet.PortSpec, networks Networks) Object {
	var bridge swarmnet.Endpoint
	byName := Object{}
	for _, e := range endpoints {
		o := addresses(e, networks)
		o["NetworkID"], o["Aliases"] = e.Network, e.Aliases
		byName[networks.name(e.Network)] = o
		if e.Network == swarmnet.PredefinedNetworkID(swarmnet.DriverBridge) {
			bridge = e
		}
	}
	o := addresses(bridge, networks)
	o["Networks"], o["Ports"] = byName, bindings(bound)
	return o
}

func addresses(e swarmnet.Endpoint, networks Networks) Object {
	family := func(is6 bool) (addr netip.Addr, bits int, gateway netip.Addr) {
		for _, p := range e.Addrs {
			if p.Addr().Is6() == is6 {
				addr, bits = p.Addr(), p.Bits()
			}
		}
		for _, g := range e.Gateways {
			if g.Is6() == is6 {
				return addr, bits, g
			}
		}
		first := func(s swarmnet.Subnet) bool { return s.Prefix.Addr().Is6() == is6 }
		n := networks[e.Network]
		sub, ok := n.SubnetOf(addr)
		if i := slices.IndexFunc(n.Subnets, first); !ok && i >= 0 {
			sub = n.Subnets[i]
		}
		return addr, bits, sub.Gateway
	}
	o := Object{"EndpointID": e.ID, "MacAddress": e.MAC}
	o["IPAddress"], o["IPPrefixLen"], o["Gateway"] = family(false)
	o["GlobalIPv6Address"], o["GlobalIPv6PrefixLen"], o["IPv6Gateway"] = family(true)
	return o
}
