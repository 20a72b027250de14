package local

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Update gives a sandbox the limits, the restart policy and the DockerForm of spec. It starts and stops nothing.
func (s State) Update(ref string, spec model.SandboxSpec, now time.Time) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	switch {
	case err != nil:
		return s, sb, err
	case sb.Removing:
		return s, sb, refuse(Refused, "container %s is being removed", sb.Spec.Name)
	case sb.Spec.AutoRemove && spec.Task.Restart.Condition != model.RestartNone:
		return s, sb, refuse(Refused, "container %s is removed when it exits, so it cannot have a restart policy",
			sb.Spec.Name)
	}
	sb.Spec.Task.Resources.Limits = spec.Task.Resources.Limits
	sb.Spec.Task.Restart = spec.Task.Restart
	sb.Spec.StartWithDaemon = spec.StartWithDaemon
	sb.Spec.DockerForm = spec.DockerForm
	sb.Meta.UpdatedAt = now
	if err := sb.Spec.Validate(); err != nil {
		return s, sb, invalid(err)
	}
	return s.withSandbox(sb), sb, nil
}
