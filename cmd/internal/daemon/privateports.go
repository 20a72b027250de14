package daemon

import (
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/model"
)

// portWarnings warns if a new container of a Compose project opens a restricted port of the one that it replaces.
func (d *daemon) portWarnings(id model.TaskID, spec model.SandboxSpec) (texts []string) {
	if len(spec.Ports) == 0 {
		return nil
	}
	service := spec.Task.Labels[ops.ProjectServiceLabel]
	for _, w := range privateports.OfReplacement(service, spec.Ports, d.replacedPorts(id, spec)) {
		texts = append(texts, w.String())
	}
	return texts
}

// replacedPorts returns the ports of the other containers of the same Compose service. Compose removes those only
// after it has created their successors.
func (d *daemon) replacedPorts(id model.TaskID, spec model.SandboxSpec) (ports []model.PortSpec) {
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
