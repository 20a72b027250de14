package pause

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"
)

// Arg is the first argument of the program in the role of the guard.
const Arg = "--guard-pause"

// patience is how long containers stay frozen without progress, and how long they may take to freeze.
const patience = 10 * time.Second

// Main is the guard. It writes one byte when the containers in list are frozen. Each byte of input is progress, and
// the end of the input ends the pause.
func Main(list string, progress io.Reader, stdout, stderr io.Writer) int {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE) // it must outlive its caller
	var containers []Container
	err := json.Unmarshal([]byte(list), &containers)
	if err == nil {
		err = cmp.Or(hold(containers, progress, stdout), thaw(containers))
	}
	if err != nil {
		fmt.Fprint(stderr, err)
		return 1
	}
	return 0
}

func hold(containers []Container, progress io.Reader, frozen io.Writer) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, c := range containers {
		if err := c.Freezer.Freeze(ctx); err != nil {
			return fmt.Errorf("cannot pause %s: %w", c.Name, err)
		}
	}
	fmt.Fprintln(frozen)
	for steps, more := stepsOf(progress), true; more; {
		select {
		case _, more = <-steps:
		case <-time.After(patience):
			return fmt.Errorf("the copy has stalled for %s, so its writers have resumed", patience)
		}
		for _, c := range containers {
			if !c.Freezer.Paused() {
				return fmt.Errorf("%s was stopped or unpaused during the copy", c.Name)
			}
		}
	}
	return nil
}

// stepsOf returns a channel with a value for each read. It is closed at the end of the input.
func stepsOf(r io.Reader) <-chan struct{} {
	steps := make(chan struct{})
	go func() {
		defer close(steps)
		for buffer := make([]byte, 512); ; steps <- struct{}{} {
			if _, err := r.Read(buffer); err != nil {
				return
			}
		}
	}()
	return steps
}
