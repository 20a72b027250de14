package daemon

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	hostlinkskernel "github.com/swarmnet/swarmnet/internal/network/hostlinks/kernel"
	"github.com/swarmnet/swarmnet/internal/ops"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
)

// mappedAddrs returns the addresses of this host to which NAT may map a public IP. It also works outside a cluster.
func mappedAddrs(a *agent.Agent) []netip.Addr {
	set := a.Assigned()
	description := set.Nodes[set.Self].Description
	description.CloudAddr = hostlinkskernel.ReadCloudAddr()
	return privateports.MappedAddrs(description)
}

// portWarnings warns of the ports of a new container that are less private than they seem.
func (d *daemon) portWarnings(a *agent.Agent, id swarmnet.TaskID, spec swarmnet.SandboxSpec) (texts []string) {
	if len(spec.Ports) == 0 {
		return nil
	}
	service := spec.Task.Labels[ops.ProjectServiceLabel]
	warnings := privateports.OfReplacement(service, spec.Ports, d.replacedPorts(id, spec))
	if slices.ContainsFunc(spec.Ports, privateports.IsRestricted) {
		warnings = append(warnings, privateports.OfContainerBehindNAT(spec, mappedAddrs(a))...)
	}
	for _, w := range warnings {
		texts = append(texts, w.String())
	}
	return texts
}

// replacedPorts returns the ports of the other containers of the same Compose service. Compose removes those only
// after it has created their successors.
func (d *daemon) replacedPorts(id swarmnet.TaskID, spec swarmnet.SandboxSpec) (ports []swarmnet.PortSpec) {
	project, service := spec.Task.Labels[ops.ProjectLabel], spec.Task.Labels[ops.ProjectServiceLabel]
	if service == "" {
		return nil
	}
	for _, other := range d.local.Read().Sandboxes {
		labels := other.Spec.Task.Labels
		if other.ID != id && labels[ops.ProjectLabel] == project && labels[ops.ProjectServiceLabel] == service {
			ports = append(ports, other.Spec.Ports...)
		}
	}
	return ports
}

// containersBehindNAT returns the notes on standalone containers whose restricted ports the internet may reach.
func (d *daemon) containersBehindNAT() (out []doctor.Finding) {
	d.mu.Lock()
	a := d.agent
	d.mu.Unlock()
	if a == nil {
		return nil
	}
	mapped := mappedAddrs(a)
	for _, sb := range allSandboxes(a) {
		if sb.ServiceID == "" && sb.State == swarmnet.SandboxRunning {
			out = append(out, portNotes(privateports.OfContainerBehindNAT(sb.Spec, mapped))...)
		}
	}
	return out[:min(len(out), maxStandaloneNotes)]
}

// servicesBehindNAT is containersBehindNAT for services. It is not for health reports, because the managers judge
// services themselves.
func (d *daemon) servicesBehindNAT() (out []doctor.Finding) {
	d.mu.Lock()
	a := d.agent
	d.mu.Unlock()
	if a == nil {
		return nil
	}
	mapped, services := mappedAddrs(a), a.Assigned().Services
	for _, id := range slices.Sorted(maps.Keys(services)) {
		out = append(out, portNotes(privateports.OfServiceBehindNAT(services[id].Spec, mapped))...)
	}
	return out
}

func portNotes(warnings []privateports.Warning) (out []doctor.Finding) {
	for _, w := range warnings {
		out = append(out, doctor.Finding{Check: "private-port", Verdict: doctor.Note, Found: w.Found, Cure: w.Fix})
	}
	return out
}
