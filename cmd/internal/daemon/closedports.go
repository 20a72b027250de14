package daemon

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// closedPorts returns the findings about those of some ports that the host's firewall closes.
func (d *daemon) closedPorts(ctx context.Context, a *agent.Agent, ports []model.PortSpec) []doctor.Finding {
	if len(ports) == 0 {
		return nil
	}
	f, gate := doctorkernel.ObservePorts(a.IncomingRules(ctx), ports), a.GateStatus()
	f.GateErr, f.Unrepeated = gate.Err, gate.Unrepeated
	f.FirewallOff = d.cfg.HostFirewall == FirewallOff
	return doctor.ClosedPorts(f)
}

// closedPortWarnings is closedPorts for the client of a new container.
func (d *daemon) closedPortWarnings(ctx context.Context, a *agent.Agent, ports []model.PortSpec) []string {
	return ordered.Map(d.closedPorts(ctx, a, ports), func(f doctor.Finding) string { return f.Found + "; " + f.Cure })
}

// portsOfService returns the ports that this node publishes for a service: those of the routing mesh, and those of its
// tasks here.
func portsOfService(set model.AssignmentSet, id model.ServiceID) []model.PortSpec {
	ports := slices.Clone(set.Services[id].IngressPorts())
	for _, t := range set.Tasks {
		for _, p := range t.Ports {
			if t.Service == id && t.Wanted() && p.Mode == model.PublishHost {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// portsOfSandbox returns the ports of a sandbox. Those that the node chooses have a number only after its start.
func (d *daemon) portsOfSandbox(id model.TaskID, spec model.SandboxSpec) []model.PortSpec {
	if ports := d.local.Read().Sandboxes[id].Ports; len(ports) > 0 {
		return ports
	}
	return spec.Ports
}
