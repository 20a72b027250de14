package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// Exec implements executor.Executor. The error is executor.ErrNotFound or ErrNotExecutable if a shell would return
// 127 or 126.
func (e *Executor) Exec(id model.TaskID, x executor.Exec) (executor.Process, error) {
	h, err := e.get(id)
	if err != nil {
		return nil, err
	}
	if h.paused() {
		return nil, errors.New("the container is paused: unpause it first")
	}
	req := request{Op: "exec", Command: x.Command, Env: x.Env, Dir: x.Dir, TTY: x.TTY, User: x.User}
	p, answer, err := h.askWith(req, execTimeout, true, x.Stdin, x.Stdout, x.Stderr)
	closeAll(answer.files)
	if err != nil {
		return nil, err
	}
	return &p, nil
}

// execution is a command that runs in addition to the workload's command.
type execution struct {
	h    *holding
	seq  uint64
	exit <-chan int
}

// noStatus replaces an exit status if the connection to the shim has ended first.
const noStatus = -1

func orKilled(code int) int {
	if code == noStatus {
		return 128 + int(syscall.SIGKILL)
	}
	return code
}

func (x *execution) Signal(name string) error {
	sig, err := parseSignal(name)
	if err != nil {
		return err
	}
	return x.h.ask(request{Op: "signal", Exec: x.seq, Signal: int(sig)}, writeTimeout)
}

func (x execution) Resized() {
	_ = x.h.ask(request{Op: "resize", Exec: x.seq}, writeTimeout) // only containers need it, and older shims have none
}

func (x *execution) Wait(ctx context.Context) int {
	select {
	case code := <-x.exit:
		return orKilled(code)
	case <-ctx.Done():
	}
	// If the caller stops waiting, the command is killed. The end of its terminal or input has already told it to
	// end.
	if err := x.Signal("SIGKILL"); err != nil && !errors.Is(err, errGone) {
		return 128 + int(syscall.SIGKILL)
	}
	return orKilled(<-x.exit) // the shim sends the status, or its end does
}

// execKey identifies a command of exec by the client and the number of its request.
type execKey struct {
	client *net.UnixConn
	seq    uint64
}

// exec runs a command for a client until the command ends.
func (s *shim) exec(c *net.UnixConn, req request, files []*os.File) {
	if s.spec.Container != nil && len(files) == 3 {
		s.execInside(c, req, [3]*os.File(files))
		return
	}
	ended, err := s.startExec(execKey{c, req.Seq}, req, files)
	closeAll(files) // otherwise the client would not notice that the command has closed them
	s.reply(c, req.Seq, err)
	if err != nil {
		return
	}
	ws := <-ended
	s.mu.Lock()
	delete(s.execs, execKey{c, req.Seq})
	s.mu.Unlock()
	s.say(c, message{Exec: req.Seq, Code: exitCode(ws)})
}

func (s *shim) startExec(key execKey, req request, files []*os.File) (<-chan syscall.WaitStatus, error) {
	if len(files) != 3 {
		return nil, fmt.Errorf("exec takes 3 files, %d came", len(files))
	}
	spec := s.spec
	spec.Command, spec.Env = req.Command, overlayEnv(s.spec.Env, req.Env)
	if req.Dir != "" {
		spec.Dir = req.Dir
	}
	if req.User != "" {
		spec.User = req.User
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.main == 0 {
		return nil, errGone
	}
	path, _, err := lookup(spec)
	if err != nil {
		return nil, err
	}
	pid, err := fork(path, spec, [3]*os.File(files), req.TTY)
	if err != nil {
		return nil, err
	}
	ended := make(chan syscall.WaitStatus, 1)
	s.probes[pid], s.execs[key] = ended, pid
	return ended, nil
}

// signalExec sends a signal to the command only. SIGKILL also goes to its child processes in the same process group.
func (s *shim) signalExec(c *net.UnixConn, req request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Exec == 0 {
		return s.signalMain(syscall.Signal(req.Signal))
	}
	if p := s.inside[execKey{c, req.Exec}]; p != nil {
		go p.Signal(syscall.Signal(req.Signal))
		return nil
	}
	pid, ok := s.execs[execKey{c, req.Exec}]
	if !ok || s.probes[pid] == nil { // not reaped yet, so the pid is valid
		return nil
	}
	if sig := syscall.Signal(req.Signal); sig != syscall.SIGKILL {
		return syscall.Kill(pid, sig)
	}
	return syscall.Kill(-pid, syscall.SIGKILL)
}

// killExecs kills the commands of a client that has gone.
func (s *shim) killExecs(c *net.UnixConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, p := range s.inside {
		if key.client == c {
			go p.Signal(syscall.SIGKILL)
		}
	}
	for key, pid := range s.execs {
		if key.client == c && s.probes[pid] != nil {
			_ = syscall.Kill(-pid, syscall.SIGKILL)
		}
	}
}

// overlayEnv returns env with the variables of more, which take precedence.
func overlayEnv(env, more []string) []string {
	given := map[string]bool{}
	for _, kv := range more {
		name, _, _ := strings.Cut(kv, "=")
		given[name] = true
	}
	var out []string
	for _, kv := range env {
		if name, _, _ := strings.Cut(kv, "="); !given[name] {
			out = append(out, kv)
		}
	}
	return append(out, more...)
}
