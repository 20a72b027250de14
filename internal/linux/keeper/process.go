package keeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// Arg is the first argument of a keeper. main then calls Main before anything else. It looks like a flag, so that
// another program with the daemon in it refuses it.
const Arg = "--keep-sockets"

// A keeper gets this program as a descriptor, because an upgrade replaces the file. The sockets follow.
const (
	programFD     = 3
	firstSocketFD = 4
)

// process is a keeper that waits for the end of its daemon.
type process struct {
	pid  int
	life *os.File // the other end is its standard input
}

// start starts a keeper for the descriptors.
func start(cfg Config, fds map[string]int) (process, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return process{}, err
	}
	defer unix.Close(pair[1])
	_ = unix.SetNonblock(pair[0], true) // it cannot fail on a new socket
	p := process{life: os.NewFile(uintptr(pair[0]), "keeper")}
	if p.pid, err = spawn(cfg, pair[1], fds); err != nil {
		p.life.Close()
	}
	return p, err
}

func spawn(cfg Config, input int, fds map[string]int) (int, error) {
	null, err := unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(null)
	program, err := unix.Open("/proc/self/exe", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(program)
	attr := &syscall.ProcAttr{
		Dir: cfg.Dir, Env: []string{"GOMAXPROCS=1"}, Sys: &syscall.SysProcAttr{Setsid: true},
		Files: []uintptr{uintptr(input), uintptr(null), uintptr(null), programFD: uintptr(program)},
	}
	for _, name := range cfg.names() {
		attr.Files = append(attr.Files, uintptr(fds[name]))
	}
	settings, _ := json.Marshal(cfg) // texts cannot fail
	args := []string{fmt.Sprint("/proc/self/fd/", programFD), Arg, string(settings)}
	shell := []string{"sh", "-c", `read x; exec "$@"`, "swarmnet"}
	pid, err := syscall.ForkExec("/bin/sh", append(shell, args...), attr)
	if err != nil { // an image may have no shell
		return syscall.ForkExec(args[0], args, attr)
	}
	return pid, nil
}

// supervise replaces the keeper whenever it ends, until ctx ends. p and err are the result of the first start.
func (s *Sockets) supervise(ctx context.Context, p process, err error) {
	for pause := time.Second; ; p, err = start(s.cfg, s.fds) {
		if err == nil {
			err = p.wait(ctx)
		} else {
			pause = min(2*pause, time.Minute)
		}
		if ctx.Err() != nil {
			return
		}
		s.cfg.Logger.Warn("the sockets have no keeper: starting another", "err", err)
		if !wake.Sleep(ctx, pause) {
			return
		}
	}
}

// wait returns when the keeper has ended. If ctx ends first, it tells the keeper that the daemon is gone.
func (p process) wait(ctx context.Context) error {
	defer p.life.Close()
	defer context.AfterFunc(ctx, func() { p.life.Close() })()
	if _, err := io.Copy(io.Discard, p.life); ctx.Err() != nil {
		return err
	}
	for {
		if _, err := syscall.Wait4(p.pid, nil, 0, nil); !errors.Is(err, syscall.EINTR) {
			return errors.New("the keeper has ended")
		}
	}
}

// Main holds the sockets from the end of one daemon to the start of the next. Meanwhile it closes each connection, so
// that no client waits. args are the arguments after Arg. It returns the exit status.
func Main(args []string, stderr io.Writer) int {
	var cfg Config
	control, err := listenerOf(firstSocketFD)
	if err != nil || len(args) != 1 || json.Unmarshal([]byte(args[0]), &cfg) != nil {
		fmt.Fprintln(stderr, "swarmnet: only the daemon starts the keeper of its sockets")
		return 2
	}
	_ = os.WriteFile("/proc/self/comm", []byte("swarmnet-keeper"), 0) // for ps
	_, _ = io.Copy(io.Discard, os.Stdin)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	witness, _ := os.Lstat(cfg.Witness) // before an older daemon can start
	// By its working directory, a keeper that was stopped leaves alone the files of a daemon that has replaced it.
	cfg.unpublish(".")
	fds := map[string]int{}
	for i, name := range cfg.names() {
		fd := firstSocketFD + i
		if !exists(name) { // without a link, its public name is still there, and must not seem to have a daemon
			unix.Close(fd)
			continue
		}
		fds[name] = fd
		if name == controlName {
			continue
		}
		if l, err := listenerOf(fd); err == nil {
			go refuse(l, nil)
		}
	}
	if !cfg.awaitDaemon(ctx, control.(*net.UnixListener), fds, witness) && sameFile(".", cfg.Dir) {
		_ = os.RemoveAll(cfg.Dir) // nobody could be told of a failure
	}
	return 0
}

// awaitDaemon reports whether a daemon has taken the sockets before ctx has ended or the witness has changed.
func (c Config) awaitDaemon(ctx context.Context, control *net.UnixListener, fds map[string]int,
	witness os.FileInfo) bool {
	for witness != nil && exists(controlName) && ctx.Err() == nil {
		_ = control.SetDeadline(time.Now().Add(time.Second))
		if conn, err := control.AcceptUnix(); err == nil {
			if offer(conn, fds) {
				return true // the end of this process closes conn
			}
			conn.Close()
		}
		now, gone := os.Lstat(c.Witness)
		if gone != nil || !os.SameFile(now, witness) || !now.ModTime().Equal(witness.ModTime()) {
			break
		}
	}
	return false
}
