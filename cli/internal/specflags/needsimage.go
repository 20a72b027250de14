package specflags

import (
	"slices"

	"github.com/swarmnet/swarmnet"
)

// Check returns the reason why the flags of `run` or `service create` make no spec for a command, or nil.
func (f *Flags) Check(command []string) error {
	_, err := f.task(command)
	return err
}

// NeedsImage reports whether the flags suit a container, and no host program.
func (f *Flags) NeedsImage(command []string) bool {
	return !f.makeValidTask(command) && f.WithImage("any").makeValidTask(command)
}

func (f *Flags) makeValidTask(command []string) bool {
	task, err := f.task(command)
	isOnlyForImages := func(m swarmnet.Mount) bool {
		return m.Type == swarmnet.MountVolume || m.Propagation != "" || m.CreateSource
	}
	return err == nil && (task.Container != nil || !slices.ContainsFunc(task.Mounts, isOnlyForImages))
}

func (f *Flags) task(command []string) (swarmnet.TaskSpec, error) {
	if f.command != Run {
		spec, err := f.ServiceSpec(command)
		return spec.Task, err
	}
	in, err := f.Sandbox(command)
	if err != nil {
		return swarmnet.TaskSpec{}, err
	}
	spec, err := f.SandboxSpec(in)
	return spec.Task, err
}
