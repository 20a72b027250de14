package process

import (
	"os"
	"slices"
	"syscall"

	"github.com/swarmnet/swarmnet/model"
)

// inheritable reports whether the shim can take the settings itself without harm. This holds for the defaults. Only
// enter knows the settings of higher feature levels.
func (c confinement) inheritable() bool {
	tight := func(u model.Ulimit) bool { return u.Name != "nofile" || u.Soft < 1024 }
	return c.Limits == model.Limits{} && c.OOMScoreAdj == 0 && c.Dropped == 0 && c.Added == 0 &&
		!c.NoNewPrivileges && !slices.ContainsFunc(c.Ulimits, tight) &&
		model.Task{Spec: c.Settings}.AgentLevel() <= model.ConfinementLevel
}

// forkDirect starts an entry that inherits its settings from the shim. This saves the start of `swarmnet shim enter`,
// which costs several times as much as a usual health check.
func (e entry) forkDirect(stdio [3]*os.File, tty bool) (int, error) {
	own := ownOOMScore()
	defer func() { _ = setOOMScore(own) }() // a process may always return to its former score
	if err := e.takeOOMScore(); err != nil {
		return 0, err
	}
	if err := setUlimits(e.Ulimits); err != nil {
		return 0, err
	}
	return e.Cgroup.ForkExec(e.Path, e.Command, &syscall.ProcAttr{
		Dir: e.Dir, Env: e.Env,
		Files: []uintptr{stdio[0].Fd(), stdio[1].Fd(), stdio[2].Fd()},
		Sys:   &syscall.SysProcAttr{Setsid: true, Setctty: tty, Credential: e.User},
	})
}
