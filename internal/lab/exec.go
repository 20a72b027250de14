package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Command is a command for a node.
type Command struct {
	Node string
	Argv []string
	// Env is the environment. The default is the caller's. SWARMNET_HOST and PATH are replaced.
	Env []string
	Dir string // "": the caller's directory
	// Stdin, Stdout and Stderr are passed to the command. The default is /dev/null.
	Stdin, Stdout, Stderr *os.File
	// Signals are passed on to the command. It may be nil.
	Signals <-chan os.Signal
}

// ExecError is a failure of the lab, not of the command. Code is the exit status of `lab exec`: 125 if the lab fails,
// 126 if the command cannot be run, 127 if it is not found.
type ExecError struct {
	Code int
	Err  error
}

func (e *ExecError) Error() string { return e.Err.Error() }
func (e *ExecError) Unwrap() error { return e.Err }

// Exec runs a command as root in a node's host namespaces, and returns its exit status. If ctx ends, the command is
// killed.
func (l *Lab) Exec(ctx context.Context, cmd Command) (int, error) {
	if _, err := nodeIndex(cmd.Node); err != nil {
		return 0, &ExecError{125, err}
	}
	c, err := dial(nodeSocket(l.dir, cmd.Node))
	if err != nil {
		return 0, &ExecError{125, l.explainOff(cmd.Node, err)}
	}
	defer c.conn.Close()
	stop := context.AfterFunc(ctx, func() { c.conn.Close() })
	defer stop()
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return 0, &ExecError{125, err}
	}
	defer null.Close()
	stdio := []*os.File{cmd.Stdin, cmd.Stdout, cmd.Stderr}
	for i, f := range stdio {
		if f == nil {
			stdio[i] = null
		}
	}
	if cmd.Dir == "" {
		cmd.Dir, _ = os.Getwd() // if it fails, the root directory of the node
	}
	if err := c.send(request{Op: "exec", Argv: cmd.Argv, Env: l.environ(cmd), Dir: cmd.Dir}, stdio...); err != nil {
		return 0, &ExecError{125, err}
	}
	done := make(chan struct{})
	defer close(done)
	if cmd.Signals != nil {
		go passSignals(c, cmd.Signals, done)
	}
	for {
		var r reply
		if _, err := c.receive(&r); err != nil {
			if ctx.Err() != nil {
				return 0, &ExecError{125, ctx.Err()}
			}
			return 0, &ExecError{125, fmt.Errorf("%s went away while the command ran", cmd.Node)}
		}
		switch {
		case r.Err != "":
			return 0, &ExecError{r.Code, errors.New(r.Err)}
		case r.Exited:
			return r.Code, nil
		}
	}
}

func passSignals(c channel, signals <-chan os.Signal, done <-chan struct{}) {
	for {
		select {
		case s := <-signals:
			if sig, ok := s.(syscall.Signal); ok {
				c.send(request{Op: "signal", Signal: sig}) //nolint:errcheck // the command has ended
			}
		case <-done:
			return
		}
	}
}

// environ returns the environment for commands on a node. PATH contains `swarmnet`, and SWARMNET_HOST is the node's
// daemon. The host outside has no daemon and no such variable, which would override its user's context.
func (l *Lab) environ(cmd Command) []string {
	env := cmd.Env
	if env == nil {
		env = os.Environ()
	}
	replaced := []string{"PATH", "SWARMNET_HOST", NodeEnv, ownerEnv}
	out := make([]string, 0, len(env)+len(replaced))
	for _, kv := range env {
		if k, _, _ := strings.Cut(kv, "="); !slices.Contains(replaced, k) {
			out = append(out, kv)
		}
	}
	path := getenv(env, "PATH")
	if path == "" {
		path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	}
	if cmd.Node != Outside {
		out = append(out, "SWARMNET_HOST=unix://"+daemonSocket)
	}
	out = append(out, NodeEnv+"="+cmd.Node, fmt.Sprint(ownerEnv, "=", ownerUID()))
	return append(out, "PATH="+filepath.Join(l.dir, "bin")+":"+withSbin(path))
}

// withSbin adds the system's sbin directories to a PATH that has their bin directories. A command on a node runs as its
// root and needs programs such as bridge and nft, which the PATH of an ordinary user on Debian lacks.
func withSbin(path string) string {
	dirs := filepath.SplitList(path)
	for _, prefix := range []string{"/usr/local", "/usr", ""} {
		if slices.Contains(dirs, prefix+"/bin") && !slices.Contains(dirs, prefix+"/sbin") {
			path += ":" + prefix + "/sbin"
		}
	}
	return path
}

func getenv(env []string, key string) string {
	for _, e := range slices.Backward(env) {
		if v, ok := strings.CutPrefix(e, key+"="); ok {
			return v
		}
	}
	return ""
}

// Result is the result of a command.
type Result struct {
	Stdout, Stderr string
	Code           int
}

// Run runs a command and returns its output. An exit status other than 0 is not an error.
func (l *Lab) Run(ctx context.Context, node string, argv ...string) (Result, error) {
	var out, errs bytes.Buffer
	code, err := l.RunTo(ctx, &out, &errs, Command{Node: node, Argv: argv})
	return Result{Stdout: out.String(), Stderr: errs.String(), Code: code}, err
}

// RunTo is like Exec, but copies the output to writers.
func (l *Lab) RunTo(ctx context.Context, stdout, stderr io.Writer, cmd Command) (int, error) {
	var (
		wg      sync.WaitGroup
		readers []*os.File
	)
	pipe := func(w io.Writer) (*os.File, error) {
		r, pw, err := os.Pipe()
		if err != nil {
			return nil, err
		}
		readers = append(readers, r)
		wg.Go(func() {
			defer r.Close()
			io.Copy(w, r) //nolint:errcheck // writing to our own writer
			drain(w, r)
		})
		return pw, nil
	}
	var err error
	if cmd.Stdout, err = pipe(stdout); err != nil {
		return 0, &ExecError{125, err}
	}
	if cmd.Stderr, err = pipe(stderr); err != nil {
		cmd.Stdout.Close()
		return 0, &ExecError{125, err}
	}
	code, err := l.Exec(ctx, cmd)
	cmd.Stdout.Close()
	cmd.Stderr.Close()
	// Background processes of the command may keep its output open. Do not wait for them.
	late := time.AfterFunc(time.Second, func() {
		for _, r := range readers {
			r.SetReadDeadline(time.Now()) //nolint:errcheck // it may be closed already
		}
	})
	defer late.Stop()
	wg.Wait()
	return code, err
}

// drain copies the data that a pipe still has after its deadline. On a busy machine, the reader may not have run in
// time.
func drain(w io.Writer, r *os.File) {
	conn, err := r.SyscallConn()
	if err != nil || r.SetReadDeadline(time.Time{}) != nil {
		return
	}
	b := make([]byte, 64<<10)
	for more := true; more; {
		err = conn.Read(func(fd uintptr) bool {
			n, err := syscall.Read(int(fd), b)
			more = err == nil && n > 0
			if more {
				w.Write(b[:n]) //nolint:errcheck // writing to our own writer
			}
			return true // do not wait for more data
		})
		more = more && err == nil
	}
}

// Swarmnet runs a swarmnet command on a node and returns its standard output. If the exit status is not 0, it returns
// an error with the command's message.
func (l *Lab) Swarmnet(ctx context.Context, node string, args ...string) (string, error) {
	r, err := l.Run(ctx, node, append([]string{"swarmnet"}, args...)...)
	if err != nil {
		return "", err
	}
	if r.Code != 0 {
		return r.Stdout, fmt.Errorf("swarmnet %s: exit status %d: %s", strings.Join(args, " "), r.Code, strings.TrimSpace(r.Stderr))
	}
	return strings.TrimSpace(r.Stdout), nil
}
