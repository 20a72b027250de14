package local

import (
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
)

// runningTasks returns the running tasks of services for which ref stands.
func (env Env) runningTasks(ref string) []model.Sandbox {
	isNotRunning := func(t model.Sandbox) bool { return t.State != model.SandboxRunning }
	running := slices.DeleteFunc(slices.Clone(env.Tasks), isNotRunning)
	return refs.Workloads(ref, running, func(t model.Sandbox) refs.Workload {
		return refs.Workload{ID: t.ID, Name: t.Spec.Name, NamedInPart: true}
	})
}

// joinTask resolves a spec that shares the network stack of a service's task, and returns that task. It returns ""
// and leaves other specs as they are.
func (s State) joinTask(spec *model.SandboxSpec, env Env) (model.TaskID, error) {
	ref := string(spec.SharedWith)
	if _, err := s.Sandbox(ref); err == nil || spec.Mode != model.ModeShared {
		return "", nil
	}
	tasks := env.runningTasks(ref)
	switch {
	case tasks == nil:
		return "", nil
	case len(tasks) > 1:
		return "", refuse(Invalid, "%s stands for %d tasks of this node: name one, such as %s",
			ref, len(tasks), tasks[0].Spec.Name)
	case spec.Task.Restart.Condition != model.RestartNone:
		return "", refuse(Invalid, "a container in the network of a task ends with that task: leave --restart out, "+
			"or create a service with --network service:NAME")
	}
	t := tasks[0]
	spec.SharedWith = t.ID
	if t.Spec.Mode == model.ModeShared || t.Spec.Mode == model.ModeHost {
		spec.Mode = t.Spec.Mode
		spec.SharedWith = t.Spec.SharedWith
	}
	return t.ID, nil
}
