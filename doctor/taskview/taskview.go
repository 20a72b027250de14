// Package taskview compares the names and mounts that a task sees with its spec. It only reads. A file that cannot be
// read shows no difference.
package taskview

import (
	"path"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// Running is a running task.
type Running struct {
	Task model.Task // without placeholders
	PID  int
	// Suspects has the kind of symptom that AtStart has found, by mount point.
	Suspects map[string]string
	// Denied reports whether the task's output complains about the permissions of a file with this name. It may be nil.
	Denied func(name string) bool
}

const (
	// Patience is the time for which a comparison waits for a task's file systems.
	Patience = time.Second
	// mostStrains limits the differences of a task, for names and for mounts.
	mostStrains = 4
)

var comparing hang.Calls[[]pressure.Symptom]

// Compare returns the differences.
func (r Running) Compare(names Names) []pressure.Symptom {
	root := rootdir.Of(r.PID)
	found, _ := comparing.Do(string(r.Task.ID), Patience, func() []pressure.Symptom {
		found := r.mounts(root)
		if !model.OnHost(r.Task.Networks) {
			found = append(names.compare(root, r.Task), found...)
		}
		proc, err := root.Stat("/proc")
		if endedOrInChroot := err != nil || !isMountPoint(proc); endedOrInChroot {
			return nil
		}
		return found
	})
	return found
}

func (r Running) mounts(root rootdir.Root) []pressure.Symptom {
	return eachMount(root, r.Task.Spec, func(m mount) pressure.Symptom {
		suspected := pressure.Kind(r.Suspects[m.Target])
		if kind := m.content(suspected == pressure.Hiding); kind != "" {
			return pressure.Symptom{Kind: kind}
		}
		// A program that starts as root may have used the mount before it has changed its user.
		fromStart := suspected == pressure.Unreadable || suspected == pressure.Unwritable ||
			r.Task.Spec.Container == nil && r.Task.Spec.User != ""
		switch {
		case r.Denied != nil && r.Denied(path.Base(m.Target)):
			return m.access(usersOf(cgroup.OfTask(r.PID, string(r.Task.ID)).Sample(r.PID)...), true)
		case fromStart:
			return m.access(usersOf(r.PID), false)
		}
		return pressure.Symptom{}
	})
}

// AtStart returns the differences of a container whose command is about to run. hiding is the result of Hiding. It
// blocks on a hung file system.
func AtStart(root rootdir.Root, spec model.TaskSpec, user User, hiding []string) []pressure.Symptom {
	return eachMount(root, spec, func(m mount) pressure.Symptom {
		if kind := m.content(slices.Contains(hiding, m.Target)); kind != "" {
			return pressure.Symptom{Kind: kind}
		}
		return m.access([]User{user}, false)
	})
}
