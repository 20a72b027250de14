package containerd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/interpreter"
	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/doctor/taskview"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

var inspecting hang.Calls[executor.Suspects]

// inspect looks at a container that has its mounts, but does not run its command yet. If that fails at once, nothing is
// left to look at. The result never prevents a start.
func (k *Container) inspect(s Spec) executor.Suspects {
	root := rootdir.Of(k.PID)
	p := k.settings
	command := p.Args[0]
	if len(s.Init) > 0 {
		command = p.Args[len(s.InitCommand())]
	}
	user := taskview.User{UID: p.User.UID, Groups: p.User.AdditionalGids}
	if user.UID == 0 {
		user.Capabilities = s.Capabilities
	}
	found, _ := inspecting.Do(k.id, taskview.Patience, func() executor.Suspects {
		fault := interpreter.Process{Root: root, Dir: p.Cwd, Env: p.Env}.Check(command)
		var out executor.Suspects
		if fault.Found != "" {
			out.Command = fault.Found + ": " + fault.Fix
		}
		for _, m := range taskview.AtStart(root, s.Task.Settings, user, k.hiding) {
			if out.Mounts == nil {
				out.Mounts = map[string]string{}
			}
			out.Mounts[m.Subject] = string(m.Kind)
			out.Mount, _ = m.OfMount()
		}
		return out
	})
	return found
}

// withHidingMount adds an empty bind mount to the error for a missing command, because the image may well have that.
func (k *Container) withHidingMount(s Spec, err error) error {
	if !errors.Is(err, executor.ErrNotFound) {
		return err
	}
	for _, m := range s.Task.Mounts {
		hides := slices.Contains(k.hiding, m.Target)
		if hides && hang.Check(taskview.Patience, m.Source) == nil && rootdir.Root("/").Empty(m.Source) {
			found, _ := pressure.Symptom{Kind: pressure.Hiding, Subject: m.Target}.OfMount()
			return fmt.Errorf("%w; note that %s", err, found)
		}
	}
	return err
}
