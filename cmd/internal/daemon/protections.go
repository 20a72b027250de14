package daemon

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
)

// keepProtections gives a new container of a Compose project those of the containers that it replaces, and returns a
// warning for each. Compose removes the old containers only after it has created their successors.
func (d *daemon) keepProtections(spec *model.SandboxSpec) (warnings []string, err error) {
	project, service := replaceableAs(*spec)
	if service == "" {
		return nil, nil
	}
	var replaced []model.SandboxSpec
	for _, other := range d.local.Read().Sandboxes {
		if p, s := replaceableAs(other.Spec); p == project && s == service && !other.Removing {
			replaced = append(replaced, other.Spec)
		}
	}
	next, kept, refusal := protections.KeepContainer(service, *spec, replaced)
	if refusal != nil {
		return nil, status.Error(codes.FailedPrecondition, refusal.Error())
	}
	*spec = next
	return protections.Notes(kept, protections.ByKey), nil
}

// replaceableAs returns the project and the service of a container. One of `compose run` has none, because it replaces
// nothing.
func replaceableAs(spec model.SandboxSpec) (project, service string) {
	labels := spec.Task.Labels
	if labels["com.docker.compose.oneoff"] == "True" {
		return "", ""
	}
	return labels[ops.ProjectLabel], labels[ops.ProjectServiceLabel]
}
