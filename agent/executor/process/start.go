package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/model"
)

const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Start implements executor.Executor.
func (e *Executor) Start(ctx context.Context, spec executor.Spec) error {
	defer func() {
		if ctx.Err() == nil { // otherwise the shim may still need them
			e.cfg.Policy.Containers.Unmount(spec.ID)
		}
	}()
	if spec.Container != nil {
		unlock, err := e.cfg.Policy.Containers.LockFiles(ctx, spec.ID)
		if err != nil {
			return err
		}
		defer unlock()
	}
	h, err := e.get(spec.ID)
	if err != nil || h.status().Phase >= executor.Ended && h.status().Run != spec.Run {
		if err == nil { // its shim may not have ended yet, and may still use the sandbox
			if err := h.kill(ctx); err != nil {
				return err
			}
		}
		clients, tell := e.takeExpected(spec.ID)
		defer tell()
		if h, err = e.launch(spec, clients); err != nil {
			e.discard(spec.ID)
			return fmt.Errorf("start task: %w", err)
		}
		e.hold(h)
	}
	defer h.dropMounts()
	return h.started(ctx)
}

// launch prepares the task's directory and starts a shim in it.
func (e *Executor) launch(spec executor.Spec, clients int) (*holding, error) {
	dir := e.dir(spec.ID)
	confined, err := e.cfg.Policy.confine(spec)
	if err != nil {
		return nil, err
	}
	if spec.Mounts, err = e.cfg.Policy.withDockerSockets(spec.Mounts); err != nil {
		return nil, err
	}
	revoke(dir)
	if err := removeCgroup(dir); err != nil { // of an earlier run
		return nil, err
	}
	dropMounts(dir)
	owner := e.networkOwner(spec)
	e.specMu.RLock()
	err = prepare(dir, spec, confined, e.cfg.Policy, clients, owner)
	e.specMu.RUnlock()
	if err != nil {
		return nil, err
	}
	if err := confined.createCgroup(); err != nil {
		return nil, err
	}
	if spec.Container != nil {
		if err := confined.Cgroup.Vacate(); err != nil {
			return nil, err
		}
	}
	h, err := e.connect(dir, spec)
	if err != nil && spec.Container != nil && syscall.Access(filepath.Join(dir, recordFile), syscall.F_OK) != nil {
		return e.connect(dir, spec) // a shared shim that is stalled or dead has not begun, so another one may
	}
	return h, err
}

// connect gives a prepared workload a shim, and waits for its first message.
func (e *Executor) connect(dir string, spec executor.Spec) (*holding, error) {
	l, err := listen(dir)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	conn, err := dial(dir)
	if err != nil {
		return nil, err
	}
	giveUp, err := e.startShim(dir, spec, l)
	if err != nil {
		conn.Close()
		return nil, blame.Runtime(fmt.Errorf("its shim: %w", err))
	}
	l.Close() // now only the shim has it, so the connection closes when the shim ends
	h := newHolding(spec.ID, dir, conn)
	if err := h.hello(); err != nil {
		giveUp()
		conn.Close()
		if rec, recErr := readRecord(dir); recErr == nil && rec.Phase == executor.Ended { // the workload has ended already
			h = newHolding(spec.ID, dir, nil)
			h.finish(rec)
			return h, nil
		}
		return nil, shimError(dir, err)
	}
	return h, nil
}

// discard removes a workload that could not be started.
func (e *Executor) discard(id model.TaskID) {
	_ = removeCgroup(e.dir(id))
	dropMounts(e.dir(id))
	_ = os.RemoveAll(e.dir(id))
	e.mu.Lock()
	delete(e.held, id)
	e.mu.Unlock()
}

// dropMounts removes the daemon's mounts of a workload's secrets and etcFiles. Removing a mount point also removes
// the copies of the mount that other namespaces have got meanwhile.
func dropMounts(dir string) {
	for _, name := range append([]string{secretsDir, nameFilesDir}, etcFiles[:]...) {
		_ = syscall.Unmount(filepath.Join(dir, name), syscall.MNT_DETACH)
		_ = syscall.Rmdir(filepath.Join(dir, name))
	}
}

// dropMounts is called when a workload may have started. One that is still starting needs the daemon's mounts.
func (h *holding) dropMounts() {
	if h.status().Phase > executor.Starting {
		dropMounts(h.dir)
	}
}

// prepare creates the task's directory. It only keeps the output of an earlier run.
func prepare(dir string, spec executor.Spec, confined confinement, policy Policy, clients, networkOwner int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == logFile || e.Name() == logFile+".1" {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	hostname := spec.Hostname
	if hostname == "" {
		hostname = string(spec.ID)[:min(12, len(spec.ID))]
	}
	contents := map[string]string{"resolv.conf": spec.ResolvConf, "hosts": spec.Hosts, "hostname": hostname + "\n"}
	for _, name := range etcFiles {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(contents[name]), 0o644); err != nil {
			return err
		}
		if err := os.Chmod(filepath.Join(dir, name), 0o644); err != nil { // whatever the umask is
			return err
		}
	}
	if err := mountNameFiles(dir, spec, networkOwner); err != nil {
		return err
	}
	spec.Hostname = hostname
	if spec, err = withSecrets(dir, spec); err != nil {
		return err
	}
	container, err := policy.containerSpec(dir, spec, confined)
	if err != nil {
		return err
	}
	if container != nil {
		container.BoundedFiles = boundedFiles(dir)
	}
	log, err := policy.prepareLog(dir, spec)
	if err != nil {
		return err
	}
	workDir := spec.Dir
	if workDir == "" {
		workDir = "/"
	}
	return writeJSON(filepath.Join(dir, specFile), shimSpec{
		Command: spec.Command, Env: environment(spec.Env, hostname), Dir: workDir, Hostname: hostname, DNS: spec.DNS, Run: spec.Run,
		User: spec.User, Stdin: spec.Stdin, TTY: spec.TTY, Hold: spec.Hold, Lease: spec.Lease,
		OwnNetwork: spec.OwnNetwork, Sysctls: spec.Sysctls, Mounts: spec.Mounts, Hidden: policy.Hidden,
		Confinement: confined, Container: container, Clients: clients, Log: log,
	}, atomicfile.NoSync)
}

// environment adds the usual variables to a task's environment. PATH ends with the directory of this program, so that
// `swarmnet whoami` is always found.
func environment(given []string, hostname string) []string {
	env := map[string]string{}
	var order []string
	for _, kv := range append([]string{"PATH=" + defaultPath, "HOME=/root", "HOSTNAME=" + hostname}, given...) {
		k, v, ok := strings.Cut(kv, "=")
		if !ok || k == "" {
			continue
		}
		if _, seen := env[k]; !seen {
			order = append(order, k)
		}
		env[k] = v
	}
	if exe, err := os.Readlink("/proc/self/exe"); err == nil {
		env["PATH"] += ":" + filepath.Dir(strings.TrimSuffix(exe, " (deleted)"))
	}
	out := make([]string, len(order))
	for i, k := range order {
		out[i] = k + "=" + env[k]
	}
	return out
}

// startShim gives a workload a shim, with l as its control socket. giveUp is for a shim that does not answer.
func (e *Executor) startShim(dir string, spec executor.Spec, l *net.UnixListener) (giveUp func(), err error) {
	control, err := l.File()
	if err != nil {
		return nil, err
	}
	defer control.Close()
	if spec.Container != nil {
		return e.shims.place(dir, control, spec.Backlog)
	}
	var pid int
	err = netns.Do(spec.NetnsPath, func() (err error) { // a child has the namespace of the thread that creates it
		pid, err = spawn(dir, filepath.Join(dir, shimLog), control, namespaces(spec.Sysctls))
		return err
	})
	return func() { endShim(pid) }, err
}

// spawn starts a shim in dir and in new namespaces. The caller must reap it.
func spawn(dir, logFile string, control *os.File, namespaces uintptr, args ...string) (pid int, err error) {
	log, err := os.OpenFile(logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{"swarmnet", ShimArg}, args...)
	cmd.Dir = dir
	cmd.Env = []string{"GOMAXPROCS=1", "PATH=" + defaultPath}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{control} // listenerFD
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: namespaces}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	pid = cmd.Process.Pid
	return pid, cmd.Process.Release() // waiting for it would occupy a thread
}

// endShim ends a shim that has not answered, and waits for that. One that is only slow would start its workload beside
// that of the next try.
func endShim(pid int) {
	_ = syscall.Kill(pid, syscall.SIGKILL) // the id stays valid until the shim is reaped
	reapShim(pid)
}

// reapShim reaps a shim that is about to end, if it is a child of this process. Shims of earlier daemons are reaped
// by init.
func reapShim(pid int) {
	for pid > 1 {
		if _, err := syscall.Wait4(pid, nil, 0, nil); !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// shimError returns the reason why a shim has not answered, from its record or log if possible.
func shimError(dir string, err error) error {
	if rec, recErr := readRecord(dir); recErr == nil && rec.Err != "" {
		return startError(rec.Err, rec.Cause)
	}
	if b, _ := os.ReadFile(filepath.Join(dir, shimLog)); len(b) > 0 {
		line, _, _ := strings.Cut(string(b), "\n")
		return blame.RuntimeIn(dir, errors.New(line))
	}
	return blame.RuntimeIn(dir, fmt.Errorf("its shim did not come up: %w", err))
}

// started waits until the command runs. If it cannot be started, it returns the reason.
func (h *holding) started(ctx context.Context) error {
	for {
		st, changed := h.watch()
		switch {
		case st.Phase == executor.Running:
			return nil
		case st.Phase == executor.Ended && st.Err != "":
			return startError(st.Err, st.Cause)
		case st.Phase == executor.Ended:
			return nil
		case st.Phase == executor.Lost:
			return shimError(h.dir, errors.New(st.Err))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// startError restores an error that another process has sent.
func startError(text string, c model.Cause) error { return c.OrFrom(text).Errorf("%s", text) }
