package floatloop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"github.com/swarmnet/swarmnet/ingress/floating"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	hookTimeout = 30 * time.Second
	// The managers must confirm the grant before a hook starts, and at this interval while it runs. The assignments do
	// not suffice, because those of a node that is cut off are out of date.
	confirmEvery   = time.Second
	confirmTimeout = 2 * time.Second
	// keptOutput is the number of bytes at the end of a hook's output in which its last line is sought.
	keptOutput = 4096
)

// hooks runs the hook for one address at a time, outside the loop.
type hooks struct {
	cfg     Config
	timeout time.Duration
	ended   func()
	turn    chan struct{}
	running sync.WaitGroup
}

func newHooks(cfg Config, ended func()) *hooks {
	return &hooks{cfg: cfg, timeout: hookTimeout, ended: ended, turn: make(chan struct{}, 1)}
}

// call is a run of the hook.
type call struct {
	number uint64
	cancel context.CancelFunc
	result chan error
}

// follow starts and ends the runs for an address, as its last step has asked.
func (h *hooks) follow(ctx context.Context, a *address) {
	if a.call != nil && a.call.number == a.out.Call {
		return
	}
	a.endCall()
	if a.out.Call == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	c := &call{number: a.out.Call, cancel: cancel, result: make(chan error, 1)}
	a.call = c
	addr := a.in.Address
	h.running.Go(func() {
		c.result <- h.run(ctx, addr)
		h.ended()
	})
}

func (a *address) endCall() {
	if a.call != nil {
		a.call.cancel()
		a.call = nil
	}
}

// collectCall passes the result of a run to the election, if there is one.
func (a *address) collectCall(now time.Time) {
	if a.call != nil && len(a.call.result) > 0 {
		a.routed.Called(now, a.call.number, <-a.call.result)
	}
}

// run runs the hook for as long as the managers confirm the grant.
func (h *hooks) run(ctx context.Context, a model.FloatingAddress) error {
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return floating.ErrNoGrant
	}
	if !h.cfg.HasGrant(ctx, a.ID, confirmTimeout) {
		return floating.ErrNoGrant
	}
	granted, revoke := context.WithCancel(ctx)
	defer revoke()
	h.running.Go(func() {
		defer revoke()
		for confirmed := true; confirmed && wake.Sleep(granted, confirmEvery); {
			soon, cancel := context.WithTimeout(granted, confirmTimeout) // for all managers together
			confirmed = h.cfg.HasGrant(soon, a.ID, confirmTimeout)
			cancel()
		}
	})
	limited, cancel := context.WithTimeout(granted, h.timeout)
	defer cancel()
	line, err := execute(limited, h.cfg.Hook, a.Spec)
	switch {
	case err == nil:
		return nil
	case granted.Err() != nil:
		return floating.ErrNoGrant
	case limited.Err() != nil:
		return fmt.Errorf("its floating-hook was killed after %s: %s", h.timeout, cmp.Or(line, "no output"))
	}
	return fmt.Errorf("its floating-hook failed: %s", cmp.Or(line, err.Error()))
}

// execute runs a hook, and returns the last line of its output. If ctx ends, the hook's children are killed, too.
func execute(ctx context.Context, path string, spec model.FloatingSpec) (string, error) {
	cmd := exec.CommandContext(ctx, path, spec.Name)
	for _, ip := range spec.IPs {
		cmd.Args = append(cmd.Args, ip.String())
	}
	var out tail
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	runtime.LockOSThread() // Pdeathsig follows the thread, not the process
	defer runtime.UnlockOSThread()
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) { // it has succeeded, but a child keeps the pipe open
		err = nil
	}
	return out.lastLine(), err
}

// tail keeps the end of an output.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	all := append(*t, b...)
	*t = all[max(0, len(all)-keptOutput):]
	return len(b), nil
}

func (t tail) lastLine() string {
	text := strings.TrimSpace(string(t))
	printable := func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}
	return fmt.Sprintf("%.200s", strings.Map(printable, text[strings.LastIndexByte(text, '\n')+1:]))
}
