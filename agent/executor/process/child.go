package process

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

// shimSpec is the content of spec.json, the input of the shim.
type shimSpec struct {
	Command  []string       `json:"command"`
	Env      []string       `json:"env"`
	Dir      string         `json:"dir"`
	Hostname string         `json:"hostname"`
	DNS      netip.AddrPort `json:"dns"`
	Run      uint64         `json:"run"`
	User     string         `json:"user,omitempty"`
	Stdin    bool           `json:"stdin,omitempty"`
	TTY      bool           `json:"tty,omitempty"`
	Hold     bool           `json:"hold,omitempty"`
	Lease    time.Duration  `json:"lease,omitempty"`   // in the shim, the last one
	Clients  int            `json:"clients,omitempty"` // see Executor.Expect

	Log logSpec `json:"log,omitzero"`

	OwnNetwork  bool              `json:"own_network,omitempty"`
	Sysctls     map[string]string `json:"sysctls,omitempty"`
	Mounts      []model.Mount     `json:"mounts,omitempty"`
	Hidden      []string          `json:"hidden,omitempty"`
	Confinement confinement       `json:"confinement"`
	Container   *containerd.Spec  `json:"container,omitempty"`
}

var errStoppedEarly = errors.New("stopped before its command was started")

// copying copies the standard output and error of a command to the log.
type copying struct {
	sync.WaitGroup
	from []*os.File
}

// wait waits until both have ended, at most for d, because a process outside the namespace may keep a pipe open.
func (o *copying) wait(d time.Duration) (ended bool) {
	done := make(chan struct{})
	go func() { o.Wait(); close(done) }()
	select {
	case <-done:
		return true
	case <-time.After(d):
		return false
	}
}

// start starts the command. After an error, it returns the exit status of a shell: 127 if the command was not found,
// and 126 if it cannot be run.
func (s *shim) start(children *os.Root) (*copying, int, error) {
	path, code, err := lookup(s.spec)
	if err != nil {
		return nil, code, err
	}
	f, err := openStandard(s.spec)
	if err != nil {
		return nil, 125, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rec.Stopping {
		return nil, 128 + int(syscall.SIGTERM), errStoppedEarly
	}
	pid, err := fork(path, s.spec, f.theirs, s.spec.TTY)
	closeAll(f.theirs[:])
	if errors.Is(err, executor.ErrNotExecutable) {
		return nil, 126, err
	}
	if err != nil {
		return nil, 125, err
	}
	started := time.Now()
	o := s.copyOutput(f)
	s.main = pid
	s.running(cmp.Or(daemonPID(children), s.rec.ShimPID), started)
	return o, 0, nil
}

// copyOutput connects the standard files with the log and attached clients. The caller holds the lock.
func (s *shim) copyOutput(f standard) *copying {
	o := &copying{from: f.output}
	s.input = f.input
	s.out.open(s.spec.Stdin || s.spec.TTY)
	for i, file := range f.output {
		var r io.Reader = file
		if s.spec.Container != nil { // the other end is in this process
			r = rawfd.NewDirect(file)
		}
		o.Go(func() {
			s.awaitClients()
			s.log.copy([]string{"stdout", "stderr"}[i], io.TeeReader(r, s.out.stream(i)))
		})
	}
	return o
}

// running records that the workload has started, at a time before the first line of its log. The caller holds the lock.
func (s *shim) running(pid int, started time.Time) {
	s.rec.Phase, s.rec.StartedAt, s.rec.PID = executor.Running, started, pid
	if err := s.save(atomicfile.NoSync); err != nil {
		fmt.Fprintln(os.Stderr, "swarmnet shim:", err)
	}
	s.tell()
}

// lookup finds the command in the PATH of the task's environment.
func lookup(spec shimSpec) (path string, code int, err error) {
	if len(spec.Command) == 0 || spec.Command[0] == "" {
		return "", 127, fmt.Errorf("%w: none was given", executor.ErrNotFound)
	}
	if st, err := os.Stat(spec.Dir); err != nil || !st.IsDir() {
		return "", 126, model.CauseNotExecutable.Of(string(model.CauseWorkdir)).
			Errorf("%w: its directory %s does not exist on this node", executor.ErrNotExecutable, spec.Dir)
	}
	name := spec.Command[0]
	if strings.Contains(name, "/") && !strings.HasPrefix(name, "/") {
		name = spec.Dir + "/" + name
	}
	for _, e := range spec.Env {
		if v, ok := strings.CutPrefix(e, "PATH="); ok {
			os.Setenv("PATH", v)
		}
	}
	path, err = exec.LookPath(name)
	var errno syscall.Errno
	switch {
	case err == nil:
		return path, 0, nil
	case errors.Is(err, fs.ErrPermission):
		return "", 126, fmt.Errorf("%w: %s: %w", executor.ErrNotExecutable, spec.Command[0], fs.ErrPermission)
	case errors.As(err, &errno) && errno != syscall.ENOENT: // a directory, or a loop of links, for example
		return "", 126, fmt.Errorf("%w: %s: %w", executor.ErrNotExecutable, spec.Command[0], errno)
	case strings.Contains(name, "/"):
		return "", 127, fmt.Errorf("%w: %s does not exist on this node", executor.ErrNotFound, spec.Command[0])
	}
	return "", 127, fmt.Errorf("%w: %s is nowhere in PATH (%s)", executor.ErrNotFound, spec.Command[0], os.Getenv("PATH"))
}

// fork starts a process in a new session. If tty is set, its standard input becomes its controlling terminal.
func fork(path string, spec shimSpec, stdio [3]*os.File, tty bool) (int, error) {
	who, env, err := credential(spec.User, spec.Env)
	if err != nil {
		cause := model.CauseNotExecutable.Of(string(model.CauseOf(err).Code))
		return 0, cause.Errorf("%w: %s: %w", executor.ErrNotExecutable, path, err)
	}
	if tty && !hasVar(env, "TERM") {
		env = append(slices.Clip(env), "TERM=xterm")
	}
	for _, f := range stdio {
		// Opening /dev/stdout opens the pipe or terminal anew, which only its owner may.
		if st, err := f.Stat(); who != nil && err == nil && (tty || st.Mode()&fs.ModeNamedPipe != 0) {
			_ = f.Chown(int(who.Uid), int(who.Gid)) // the open files work without it
		}
	}
	e := entry{Path: path, Dir: spec.Dir, Command: spec.Command, Env: env, User: who, confinement: spec.Confinement}
	return e.fork(stdio, tty)
}

func hasVar(env []string, name string) bool {
	return slices.ContainsFunc(env, func(kv string) bool { return strings.HasPrefix(kv, name+"=") })
}

// daemonPID returns the process id of this process's only child in the daemon's pid namespace. It returns 0 if the
// kernel does not reveal it (CONFIG_PROC_CHILDREN). tasks is /proc/self/task in the daemon's /proc.
func daemonPID(tasks *os.Root) int {
	dir, err := tasks.Open(".")
	if err != nil {
		return 0
	}
	defer dir.Close()
	threads, _ := dir.Readdirnames(-1) // a pattern would look at every file of every thread
	for _, thread := range threads {
		b, err := tasks.ReadFile(thread + "/children")
		if err != nil {
			continue
		}
		if f := strings.Fields(string(b)); len(f) > 0 {
			pid, _ := strconv.Atoi(f[0])
			return pid
		}
	}
	return 0
}

// reap reaps all processes of the namespace, which is the duty of its init, until the command has ended.
func (s *shim) reap() syscall.WaitStatus {
	for {
		var ws syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &ws, 0, nil)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		s.mu.Lock() // fork is called with the lock held, until the child is registered
		if err != nil || pid == s.main {
			s.main = 0
			s.mu.Unlock()
			return ws
		}
		if ch, ok := s.probes[pid]; ok {
			ch <- ws
			delete(s.probes, pid)
		}
		s.mu.Unlock()
	}
}

// killAll kills and reaps the remaining processes. kill(-1) does not affect process 1 itself.
func (s *shim) killAll() {
	if os.Getpid() != 1 {
		return
	}
	for {
		_ = syscall.Kill(-1, syscall.SIGKILL)
		if _, err := syscall.Wait4(-1, nil, 0, nil); err != nil && !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// stop sends a signal to the command, and kills all processes after grace. A second call can only shorten the grace.
func (s *shim) stop(sig syscall.Signal, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.rec.Stopping {
		s.rec.Stopping = true
		close(s.stopped)
		_ = s.signalMain(sig) // it may not be running
		s.kill = time.AfterFunc(grace, s.killMain)
		s.killAt = time.Now().Add(grace)
		if s.rec.Phase != executor.Ended {
			_ = s.save(atomicfile.NoSync)
			s.tell()
		}
		return
	}
	if at := time.Now().Add(grace); at.Before(s.killAt) {
		s.killAt = at
		s.kill.Reset(grace)
	}
}

// killMain kills the command. reap then kills the rest.
func (s *shim) killMain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.signalMain(syscall.SIGKILL)
}

func exitCode(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}
