package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/swarmnet/swarmnet/internal/netns"
	"github.com/swarmnet/swarmnet/internal/nl"
	swarmlab "github.com/swarmnet/swarmnet/lab"
)

const swarmRounds = 1000

// againstSwarm compares the published ports of a real lab with those of swarmModel, for a task on the entry node and
// for one on another node.
func againstSwarm(ctx context.Context, _ *lab, out io.Writer) error {
	if os.Geteuid() != 0 {
		fmt.Fprintln(out, "not measured: it needs root, to enter the namespaces of a lab")
		return nil
	}
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "swarm")
	if err != nil {
		return err
	}
	defer l.down()
	namespaces, err := l.twoServices(ctx)
	if err != nil {
		return err
	}
	var r [4]turnCosts // see compareWithSwarm
	if err := alone(ctx, &r, "compare", namespaces...); err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "task on the\tCPU\tSwarm\tswarmnet\tratio\tquartiles\tthe task sees")
	for i, where := range meshWhere {
		theirs, ours := r[i], r[2+i]
		for k, kind := range turnKinds {
			x := ratios(ours.Micros[k], theirs.Micros[k])
			slices.Sort(x)
			fmt.Fprintf(w, "%s\t%s\t%.1f\t%.1f\t%.3f\t%.2f-%.2f\t%s\n", where, kind.unit, theirs.Micros[k].median(),
				ours.Micros[k].median(), x.median(), x[len(x)/4], x[len(x)*3/4], ours.Seen)
		}
		if ours.Seen != swarmlab.Addr(swarmlab.Outside) {
			return fmt.Errorf("the task on the %s sees the client as %s", where, ours.Seen)
		}
	}
	return w.Flush()
}

// twoServices publishes the ports 8001 and 8002 for a task on n1 and one on n2. It returns the paths of the network
// namespaces of the lab's switch, the client and the two tasks.
func (l *lab) twoServices(ctx context.Context) ([]string, error) {
	if _, err := l.swarm(ctx, "network", "create", "-d", "overlay", "app"); err != nil {
		return nil, err
	}
	client, err := l.firstProcess(ctx, swarmlab.Outside)
	if err != nil {
		return nil, err
	}
	paths := []string{"/proc/" + procStatus(client, "PPid") + "/ns/net", client + "/ns/net"}
	for _, i := range []string{"1", "2"} {
		create := "service create --name s" + i + " --network app --constraint node.hostname==n" + i +
			" -p 800" + i + ":80 -- sleep 7200"
		if _, err := l.swarm(ctx, strings.Fields(create)...); err != nil {
			return nil, err
		}
		node, err := l.firstProcess(ctx, "n"+i)
		if err != nil {
			return nil, err
		}
		boxes, _ := filepath.Glob(node + "/root/run/swarmnet/netns/sb-*")
		if len(boxes) != 1 {
			return nil, fmt.Errorf("n%s has the sandboxes %v, want one", i, boxes)
		}
		paths = append(paths, boxes[0])
	}
	return paths, nil
}

// firstProcess returns the directory in /proc of the process that has the number 1 on a node.
func (l *lab) firstProcess(ctx context.Context, node string) (string, error) {
	want, err := l.on(ctx, node, "readlink", "/proc/self/ns/net")
	if err != nil {
		return "", err
	}
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range all {
		if ns, _ := os.Readlink(dir + "/ns/net"); ns == want && strings.HasSuffix(procStatus(dir, "NSpid"), "\t1") {
			return dir, nil
		}
	}
	return "", fmt.Errorf("cannot find the first process of %s", node)
}

// procStatus returns a field of a process's status, or "".
func procStatus(dir, field string) string {
	text, _ := os.ReadFile(dir + "/status")
	_, rest, _ := strings.Cut(string(text), "\n"+field+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// compareWithSwarm takes the paths of twoServices. It prints the costs of the model and then those of the lab, each in
// the order of meshWhere.
func compareWithSwarm(ctx context.Context, args []string, out io.Writer) (err error) {
	s, err := newStage()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if err := (swarmModel{s}).build(ctx, args[1]); err != nil {
		return err
	}
	for _, path := range []string{s.path("switch"), args[0]} { // a real switch costs the hosts nothing
		c, err := nl.Open(path)
		if err != nil {
			return err
		}
		err = c.Sysctls(bridgeNetfilter("0"))
		if c.Close(); err != nil {
			return err
		}
	}
	model, ours := nth(swarmUnderlay, 1), swarmlab.Addr("n1")
	entries := []netip.Addr{model, model, ours, ours}
	return netns.Do(args[1], func() error {
		var ways []*turnWay
		for i, task := range []string{s.path("task1"), s.path("task2"), args[2], args[3]} {
			w, err := newTurnWay(task, netip.AddrPortFrom(entries[i], uint16(8001+i%2)))
			if err != nil {
				return fmt.Errorf("the way to %s: %w", task, err)
			}
			ways = append(ways, w)
		}
		costs, err := takeTurns(ways, swarmRounds)
		if err != nil {
			return err
		}
		return json.NewEncoder(out).Encode(costs)
	})
}
