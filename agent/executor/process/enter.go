package process

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/interpreter"
	"github.com/swarmnet/swarmnet/model"
)

// Go runs no code between fork and exec, and the shim itself must stay outside the workload's limits. So a command
// with limits begins as `swarmnet shim enter`, which confines itself and then executes the program.
const (
	enterArg = "enter"
	enterFD  = 3 // a socket: the entry comes in, an error goes out, and a successful exec closes it
)

// entry is the input of enter.
type entry struct {
	Path, Dir    string
	Command, Env []string
	User         *syscall.Credential
	confinement
}

// fork starts the entry in a new session, and returns when its program runs. If tty is set, standard input becomes the
// controlling terminal.
func (e entry) fork(stdio [3]*os.File, tty bool) (int, error) {
	if e.inheritable() {
		if pid, err := e.forkDirect(stdio, tty); err == nil { // otherwise enter succeeds or names the cause
			return pid, nil
		}
	}
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	conn := os.NewFile(uintptr(fds[0]), enterArg)
	defer conn.Close()
	pid, err := syscall.ForkExec("/proc/self/exe", []string{"swarmnet", ShimArg, enterArg}, &syscall.ProcAttr{
		Env:   []string{"GOMAXPROCS=1", "GOGC=off"}, // a limit may forbid new threads
		Files: []uintptr{stdio[0].Fd(), stdio[1].Fd(), stdio[2].Fd(), uintptr(fds[1])},
		Sys:   &syscall.SysProcAttr{Setsid: true, Setctty: tty},
	})
	syscall.Close(fds[1])
	if err != nil {
		return 0, err
	}
	sendErr := json.NewEncoder(conn).Encode(e)
	shutdownErr := syscall.Shutdown(fds[0], syscall.SHUT_WR) // even after an error, or the child would wait for more
	failure, err := io.ReadAll(conn)
	if len(failure) > 0 {
		var m message
		err := json.Unmarshal(failure, &m)
		return 0, cmp.Or(err, startError(m.Err, m.Cause))
	}
	return pid, cmp.Or(sendErr, shutdownErr, err)
}

// enterMain runs `swarmnet shim enter`. It only returns after an error.
func enterMain() int {
	runtime.LockOSThread() // capabilities belong to a thread
	syscall.CloseOnExec(enterFD)
	conn := os.NewFile(enterFD, enterArg)
	var e entry
	b, err := io.ReadAll(conn)
	if err == nil {
		err = json.Unmarshal(b, &e)
	}
	if err == nil {
		err = e.enter()
	}
	_ = json.NewEncoder(conn).Encode(message{Err: err.Error(), Cause: model.CauseOf(err)}) // nobody else listens
	return 125
}

func (e entry) enter() error {
	if err := e.takeOOMScore(); err != nil {
		return err
	}
	if err := e.cgroupError(e.Cgroup.Join()); err != nil {
		return err
	}
	if err := setUlimits(e.Ulimits); err != nil {
		return err
	}
	if err := e.dropPrivileges(); err != nil {
		return err
	}
	if err := syscall.Chdir(e.Dir); err != nil {
		return model.CauseNotExecutable.Of(string(model.CauseWorkdir)).
			Errorf("%w: its directory %s: %w", executor.ErrNotExecutable, e.Dir, err)
	}
	return e.explain(syscall.Exec(e.Path, e.Command, e.Env))
}

// explain adds the reason to an error of execve(2), if that lies in the command's interpreter.
func (e entry) explain(errno error) error {
	err := fmt.Errorf("%w: %s: %w", executor.ErrNotExecutable, e.Path, errno)
	if errno != syscall.ENOENT && errno != syscall.ENOEXEC {
		return err
	}
	fault := interpreter.Process{Root: "/", Dir: e.Dir, Env: e.Env}.Check(e.Path)
	if fault.Found == "" {
		return err
	}
	cause := model.CauseNotExecutable.Of(string(model.CauseInterpreter))
	return cause.Errorf("%w: %s: %s", err, fault.Found, fault.Fix)
}
