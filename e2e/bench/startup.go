package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

const (
	shimStarts   = 200
	daemonStarts = 10
	heldShims    = 10
)

// startup compares the start and the memory of shims, and the start of a daemon, with those of SWARMNET_OLD. The
// versions take turns.
func startup(ctx context.Context, _ *lab, out io.Writer) error {
	var labs []*lab
	for i, name := range []string{"SWARMNET_BIN", "SWARMNET_OLD"} {
		l, err := newLab(ctx, os.Getenv(name), fmt.Sprint("startup", i))
		if err != nil {
			return err
		}
		defer l.down()
		labs = append(labs, l)
	}
	var rows []row
	for _, m := range []struct {
		name, unit string
		rounds     int
		measure    func(*lab, context.Context) (float64, error)
	}{
		{"a shim's start", "ms", shimStarts, (*lab).shimStart},
		{"a shim's memory but the program's text", "MiB", heldShims, (*lab).shimMemory},
		{"a daemon's start", "ms", daemonStarts, (*lab).daemonStart},
	} {
		var samples [2]sample
		for i := range 2 * m.rounds {
			value, err := m.measure(labs[i%2], ctx)
			if err != nil {
				return err
			}
			samples[i%2] = append(samples[i%2], value)
		}
		rows = append(rows, row{m.name, m.unit, samples[0]},
			row{m.name + ", against the old version", "x", ratios(samples[0], samples[1])})
	}
	table(out, rows...)
	return nil
}

// shimStart returns the time until a shim finds that it has no task. That is the work of every package's start.
func (l *lab) shimStart(ctx context.Context) (float64, error) {
	cmd := exec.CommandContext(ctx, l.swarmnet, "shim")
	cmd.Dir, cmd.Env = "/proc", []string{"GOMAXPROCS=1"}
	began := time.Now()
	err := cmd.Run()
	if _, ended := errors.AsType[*exec.ExitError](err); !ended {
		return 0, fmt.Errorf("a shim without a task: %v", err)
	}
	return time.Since(began).Seconds() * 1000, nil
}

// shimMemory starts a sandbox, and returns RssAnon (proc_pid_status(5)) of its shim.
func (l *lab) shimMemory(ctx context.Context) (float64, error) {
	text, err := l.on(ctx, "n1", "sh", "-ec", `id=$(swarmnet run -d -- sleep 1d)
		shim=$(sed 's/.*"shim_pid":\([0-9]*\).*/\1/' /run/swarmnet/tasks/$id/state.json)
		awk '/RssAnon/ { print $2 }' /proc/$shim/status`)
	if err != nil {
		return 0, err
	}
	kib, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return kib / 1024, err
}

// daemonStart returns the time until a manager's daemon answers again after a stop.
func (l *lab) daemonStart(ctx context.Context) (float64, error) {
	if _, err := l.run(ctx, "lab", "stop", "--name", l.name, "n3"); err != nil {
		return 0, err
	}
	began := time.Now()
	_, err := l.run(ctx, "lab", "start", "--name", l.name, "n3")
	return time.Since(began).Seconds() * 1000, err
}
