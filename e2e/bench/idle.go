package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	idleSettle = 20 * time.Second  // time for new services to settle
	idleFor    = 265 * time.Second // includes one full check of each of busyTasks
)

// idleDaemons measures the CPU time and memory of idle daemons, on three managers and a worker with a few services. If
// SWARMNET_OLD names another version, a second such cluster runs that one at the same time.
func idleDaemons(ctx context.Context, _ *lab, out io.Writer) error {
	programs := []string{os.Getenv("SWARMNET_BIN")}
	if old := os.Getenv("SWARMNET_OLD"); old != "" {
		programs = append(programs, old)
	}
	rows := make([][]row, len(programs))
	g, ctx := errgroup.WithContext(ctx)
	for i, program := range programs {
		l, err := newLab(ctx, program, fmt.Sprint("idle", i))
		if err != nil {
			return err
		}
		defer l.down()
		g.Go(func() (err error) { rows[i], err = l.idle(ctx); return err })
	}
	var many row
	g.Go(func() (err error) { many, err = idleWithTasks(ctx, programs[0]); return err })
	if err := g.Wait(); err != nil {
		return err
	}
	all := append(slices.Clone(rows[0]), many)
	for _, old := range rows[1:] {
		for i, r := range rows[0] { // in order of size, so that a leader is compared with a leader
			slices.Sort(r.s)
			slices.Sort(old[i].s)
			all = append(all, row{r.name + ", against the old version", "x", ratios(r.s, old[i].s)})
		}
	}
	table(out, all...)
	return nil
}

// busyTasks is the number of tasks on a node that has many.
const busyTasks = 130

// idleWithTasks measures an idle daemon that is the only node, and has many tasks in services of ten.
func idleWithTasks(ctx context.Context, program string) (row, error) {
	l, err := newLab(ctx, program, "idletasks", "--managers", "1")
	if err != nil {
		return row{}, err
	}
	defer l.down()
	script := fmt.Sprintf(`swarmnet network create -d overlay idle
		for i in $(seq %d); do
			swarmnet service create --name idle$i --replicas 10 --network idle -- sleep 1d
		done`, busyTasks/10)
	if _, err := l.on(ctx, "n1", "sh", "-ec", script); err != nil {
		return row{}, err
	}
	before, after, passed, err := l.watch(ctx, "n1")
	cpu := 100 * (after["n1"].cpu - before["n1"].cpu) / passed
	return row{fmt.Sprintf("a manager with %d tasks, of a core", busyTasks), "%", sample{cpu}}, err
}

// watch lets the daemons of some nodes settle, and reads them twice. passed is the time between, in seconds.
func (l *lab) watch(ctx context.Context, nodes ...string) (before, after map[string]daemon, passed float64, err error) {
	if err = sleep(ctx, idleSettle); err == nil {
		before, err = l.daemons(ctx, nodes)
	}
	began := time.Now()
	if err == nil {
		err = sleep(ctx, idleFor)
	}
	if err == nil {
		after, err = l.daemons(ctx, nodes)
	}
	return before, after, time.Since(began).Seconds(), err
}

func (l *lab) idle(ctx context.Context) ([]row, error) {
	if err := l.worker(ctx); err != nil {
		return nil, err
	}
	if _, err := l.swarm(ctx, "network", "create", "-d", "overlay", "idle"); err != nil {
		return nil, err
	}
	for i := range 3 {
		name := "idle" + strconv.Itoa(i)
		if _, err := l.swarm(ctx, "service", "create", "--name", name, "--replicas", "4", "--network", "idle",
			"--publish", fmt.Sprintf("%d:80", 8100+i), "--", "swarmnet", "whoami"); err != nil {
			return nil, err
		}
	}
	nodes := []string{"n1", "n2", "n3", "n4"}
	before, after, passed, err := l.watch(ctx, nodes...)
	if err != nil {
		return nil, err
	}
	var rows []row
	for _, kind := range []struct {
		name  string
		nodes []string
	}{{"a manager", nodes[:3]}, {"a worker", nodes[3:]}} {
		var cpu, switches, memory, private sample
		for _, n := range kind.nodes {
			cpu = append(cpu, 100*(after[n].cpu-before[n].cpu)/passed)
			switches = append(switches, (after[n].switches-before[n].switches)/passed)
			memory, private = append(memory, after[n].resident), append(private, after[n].private)
		}
		rows = append(rows, row{kind.name + ", of a core", "%", cpu}, row{kind.name + ", context switches", "/s", switches},
			row{kind.name + ", memory", "MiB", memory}, row{kind.name + ", memory but the program's text", "MiB", private})
	}
	return rows, nil
}

// worker boots another node as a worker.
func (l *lab) worker(ctx context.Context) error {
	_, err := l.run(ctx, "lab", "add", "--name", l.name)
	return err
}

// daemon has the CPU time of a daemon in seconds, the number of context switches, and its memory in MiB.
type daemon struct{ cpu, switches, resident, private float64 }

// daemons reads schedstat and status (proc(5)) of each node's daemon. Threads that have ended are not included.
func (l *lab) daemons(ctx context.Context, nodes []string) (map[string]daemon, error) {
	out := map[string]daemon{}
	for _, n := range nodes {
		text, err := l.on(ctx, n, "sh", "-c", `for p in /proc/[0-9]*; do
			tr '\0' ' ' <$p/cmdline | grep -q 'swarmnet[ ]daemon' || continue
			cat $p/task/*/schedstat | awk '{ s += $1 } END { print s }'
			awk '/ctxt_switches/ { s += $2 } END { print s }' $p/task/*/status
			awk '/VmRSS/ { print $2 } /RssAnon/ { print $2 }' $p/status; done 2>/dev/null; true`)
		if err != nil {
			return nil, err
		}
		f := strings.Fields(text)
		if len(f) != 4 {
			return nil, fmt.Errorf("%s: its daemon's use is %q", n, text)
		}
		var num [4]float64
		for i := range num {
			if num[i], err = strconv.ParseFloat(f[i], 64); err != nil {
				return nil, err
			}
		}
		out[n] = daemon{cpu: num[0] / 1e9, switches: num[1], resident: num[2] / 1024, private: num[3] / 1024}
	}
	return out, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
