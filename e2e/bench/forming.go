package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
)

const (
	laterJoins = 3
	// joinWindow is the time in which the work for a join counts. The paths are measured within it.
	joinWindow = 6 * time.Second
)

// forming compares the CPU time for forming a cluster, and for one more node, with that of SWARMNET_OLD.
// SWARMNET_NODES sets the size.
func forming(ctx context.Context, _ *lab, out io.Writer) error {
	size := cmp.Or(os.Getenv("SWARMNET_NODES"), "100")
	nodes, err := strconv.Atoi(size)
	if err != nil || nodes < 3 {
		return fmt.Errorf("SWARMNET_NODES=%q: expected a number from 3", size)
	}
	rows, err := form(ctx, os.Getenv("SWARMNET_BIN"), nodes)
	if err != nil {
		return err
	}
	if program := os.Getenv("SWARMNET_OLD"); program != "" {
		old, failed := form(ctx, program, nodes)
		if failed != nil {
			err = fmt.Errorf("the old version: %w", failed)
		}
		for i, r := range old {
			ratio := sample{rows[i].s.median() / r.s.median()}
			rows = append(rows, row{r.name + ", the old version", r.unit, r.s},
				row{r.name + ", against the old version", "x", ratio})
		}
	}
	table(out, rows...)
	return err
}

// form measures `lab up` until all nodes have met by gossip, and then single joins. The CPU time is that of all
// processes of the lab. If a single join fails, it still returns the rows of the forming.
func form(ctx context.Context, program string, nodes int) ([]row, error) {
	began := time.Now()
	l, err := newLab(ctx, program, "forming", "--workers", strconv.Itoa(nodes-3))
	if err != nil {
		return nil, err
	}
	defer l.down()
	opened, err := labs.Open(l.name)
	if err != nil {
		return nil, err
	}
	if err := awaitGossip(ctx, opened, nodes); err != nil {
		return nil, err
	}
	rows := []row{
		{"forming, CPU time", "s", sample{treeSeconds(opened.SupervisorPID())}},
		{"forming, elapsed", "s", sample{time.Since(began).Seconds()}},
	}
	// share returns the milliseconds of CPU time that each node takes in a window that begins with do.
	share := func(do func(context.Context) error) (float64, error) {
		before, end := treeSeconds(opened.SupervisorPID()), time.Now().Add(joinWindow)
		if err := do(ctx); err != nil {
			return 0, err
		}
		if err := sleep(ctx, time.Until(end)); err != nil {
			return 0, err
		}
		return 1e3 * (treeSeconds(opened.SupervisorPID()) - before) / float64(nodes), nil
	}
	if err := sleep(ctx, idleSettle); err != nil {
		return rows, err
	}
	var joins sample
	for range laterJoins {
		idle, errIdle := share(func(context.Context) error { return nil })
		joined, errJoin := share(l.worker)
		if err := cmp.Or(errIdle, errJoin); err != nil {
			return rows, err
		}
		joins = append(joins, joined-idle)
	}
	return append(rows, row{"one more node, CPU time for each node", "ms", joins}), nil
}

// awaitGossip waits until each node has logged that it has met all others.
func awaitGossip(ctx context.Context, l *labs.Lab, nodes int) error {
	for i := range nodes {
		node := fmt.Sprint("n", i+1)
		err := until(ctx, 5*time.Minute, node+" to meet all nodes", func() (bool, error) {
			text, err := os.ReadFile(l.Log(node))
			met := bytes.Count(text, []byte("gossip member joined")) - bytes.Count(text, []byte("gossip member lost"))
			return met == nodes-1, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// treeSeconds returns the CPU time of a process and of all its descendants, including those that have ended.
func treeSeconds(root int) float64 {
	const ticksPerSecond = 100 // USER_HZ
	children, reaped := map[int][]int{}, map[int]float64{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		// fields[0] is field 3 of proc_pid_stat(5). The command before it may contain anything.
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
		number := func(field int) int { n, _ := strconv.Atoi(fields[field-3]); return n }
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		children[number(4)] = append(children[number(4)], pid)
		reaped[pid] = float64(number(16)+number(17)) / ticksPerSecond
	}
	var sum float64
	for open := []int{root}; len(open) > 0; open = append(open[1:], children[open[0]]...) {
		sum += cpuSeconds(open[0]) + reaped[open[0]]
	}
	return sum
}
