// Package pause freezes containers for as long as some work makes progress. A separate process, the guard, freezes and
// thaws them, so they also resume if the caller is killed or hangs.
package pause

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// Container is a running container.
type Container struct {
	Name    string
	Freezer cgroup.Freezer
	// WasPaused is set if a user has paused it. Then it stays paused.
	WasPaused bool
}

// Pause is the caller's end of a guard.
type Pause struct {
	progress io.WriteCloser
	ended    chan struct{}
	err      error // why the pause has ended early; valid once ended is closed
}

// Begin returns when all containers are frozen. It calls resumed when they run again, also after an error.
func Begin(containers []Container, resumed func()) (*Pause, error) {
	list, _ := json.Marshal(containers) // texts cannot fail
	var complaint strings.Builder
	guard := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"swarmnet", Arg, string(list)}, Stderr: &complaint,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	progress, inErr := guard.StdinPipe()
	frozen, outErr := guard.StdoutPipe()
	err := errors.Join(inErr, outErr)
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		resumed()
		return nil, err
	}
	_, err = frozen.Read(make([]byte, 1))
	p := &Pause{progress: progress, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		defer resumed()
		if err := guard.Wait(); complaint.Len() > 0 && err != nil {
			p.err = errors.New(complaint.String())
		} else if err != nil {
			p.err = fmt.Errorf("the process that guards the pause has failed: %w", err)
		}
		_ = thaw(containers) // for a guard that was killed
	}()
	if err != nil {
		return nil, p.End()
	}
	return p, nil
}

// Extend reports progress. It fails if the containers have resumed.
func (p *Pause) Extend() error {
	if _, err := p.progress.Write([]byte{0}); err != nil {
		return p.End()
	}
	return nil
}

// End lets the containers resume. It fails if one of them has resumed before. It may be called again.
func (p *Pause) End() error {
	p.progress.Close()
	<-p.ended
	return p.err
}

func thaw(containers []Container) (err error) {
	for _, c := range slices.Backward(containers) {
		if !c.WasPaused {
			err = errors.Join(err, c.Freezer.Thaw())
		}
	}
	return err
}
