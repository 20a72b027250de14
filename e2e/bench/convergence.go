package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
)

const convergenceMethod = `Each side is a cluster with three managers, and the same containerd and runc.
The sides take turns at each event.
A client in a container on each node resolves tasks.SERVICE every 10 ms, and connects to each new address.
Services have dnsrr, so that Swarm needs no IPVS. +Inf means that a node did not follow in time.
A ratio is that of the medians. The release is the program in SWARMNET_OLD, if that is set.`

const (
	smallClusterNodes = 6
	largeClusterNodes = 20
	defaultEvents     = 15
)

// convergenceRow is a comparison that leaves its clusters as it has found them. Its errors are in their scripts.
type convergenceRow struct {
	name    string
	nodes   int
	method  string
	compare func(sides clusters, events int) []row
}

var convergenceRows = []convergenceRow{
	{"new", smallClusterNodes, newTaskMethod, compareNewTasks},
	{"crash", smallClusterNodes, crashMethod, compareCrashes},
	{"late", smallClusterNodes, lateListenerMethod, compareLateListeners},
	{"idle", smallClusterNodes, idleTrafficMethod, compareIdleTraffic},
	{"cut-off", smallClusterNodes, cutOffMethod, compareCutOffNodes},
	{"power", smallClusterNodes, powerCutMethod, comparePowerCuts},
	{"crash-20", largeClusterNodes, crashMethod, compareCrashes},
}

// convergence compares the time until all nodes follow an event with that of Docker Swarm and of the last release.
// SWARMNET_CONVERGENCE selects rows, separated by commas. SWARMNET_EVENTS sets the number of events in a row.
func convergence(ctx context.Context, _ *lab, out io.Writer) error {
	rows, err := selectConvergenceRows(os.Getenv("SWARMNET_CONVERGENCE"))
	if err != nil {
		return err
	}
	events, err := positiveSetting("SWARMNET_EVENTS", defaultEvents)
	if err != nil {
		return err
	}
	if err := canCompareWithSwarm("go"); err != nil {
		fmt.Fprintln(out, "left out:", err, "(`make bench` installs all that it needs)")
		return nil
	}
	image, err := buildWitnessImage(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, convergenceMethod)
	for _, nodes := range []int{smallClusterNodes, largeClusterNodes} {
		ofSize := slices.DeleteFunc(slices.Clone(rows), func(r convergenceRow) bool { return r.nodes != nodes })
		if len(ofSize) == 0 {
			continue
		}
		if err := compareOnClusters(ctx, ofSize, image, events, out); err != nil {
			return err
		}
	}
	return nil
}

func selectConvergenceRows(setting string) ([]convergenceRow, error) {
	if setting == "" {
		return convergenceRows, nil
	}
	var all []string
	for _, r := range convergenceRows {
		all = append(all, r.name)
	}
	var rows []convergenceRow
	for name := range strings.SplitSeq(setting, ",") {
		i := slices.Index(all, name)
		if i < 0 {
			return nil, fmt.Errorf("SWARMNET_CONVERGENCE names %q: expected some of %s", name, strings.Join(all, ","))
		}
		rows = append(rows, convergenceRows[i])
	}
	return rows, nil
}

// positiveSetting returns the number in an environment variable, or the default if that is empty.
func positiveSetting(name string, byDefault int) (int, error) {
	text := cmp.Or(os.Getenv(name), strconv.Itoa(byDefault))
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%s=%q: expected a number from 1", name, text)
	}
	return n, nil
}

// compareOnClusters forms a cluster for each side, and prints rows that all need the same number of nodes.
func compareOnClusters(ctx context.Context, rows []convergenceRow, image []byte, events int, out io.Writer) error {
	nodes := rows[0].nodes
	var sides clusters
	for _, s := range convergenceSides(nodes) {
		c, err := formCluster(ctx, s, nodes, image)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer c.down()
		sides = append(sides, c)
	}
	fmt.Fprintf(out, "\n%s\n", sides[0].text("n1", "dockerd --version; containerd --version; uname -sr"))
	for _, r := range rows {
		figures := r.compare(sides, events)
		if err := sides.err(); err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		fmt.Fprintf(out, "\n%s, on %d nodes, at a load average of %s:\n%s\n\n", r.name, nodes, loadAverage(), r.method)
		table(out, figures...)
	}
	return nil
}

// convergenceSides returns the sides for a cluster size, with this build first.
func convergenceSides(nodes int) []side {
	program := os.Getenv("SWARMNET_BIN")
	sides := []side{{name: "swarmnet", program: program}}
	if nodes == smallClusterNodes { // more copies of dockerd would measure the machine
		sides = append(sides, side{name: "Swarm", program: program, isSwarm: true})
	}
	if old := os.Getenv("SWARMNET_OLD"); old != "" {
		sides = append(sides, side{name: "the release", program: old})
	}
	return sides
}

// clusters has a cluster for each side, with this build first.
type clusters []*cluster

func (sides clusters) err() error {
	for _, c := range sides {
		if c.err != nil {
			return fmt.Errorf("%s: %w", c.side.name, c.err)
		}
	}
	return nil
}

// inTurns calls measure for each side in each round, and returns the values of each side. The sides take turns to be
// first. Only the clients of the measured side send queries.
func (sides clusters) inTurns(rounds int, measure func(c *cluster, round int) sample) map[*cluster]sample {
	values := map[*cluster]sample{}
	for round := 0; round < rounds && sides.err() == nil; round++ {
		for turn := range sides {
			c := sides[(round+turn)%len(sides)]
			c.startWatching()
			values[c] = append(values[c], measure(c, round)...)
			c.stopWatching()
		}
	}
	return values
}

// rows returns a figure of each side, and the ratios of this build's median to the others. Events of the same round
// are not paired, because their times depend on timers more than on the machine's speed.
func (sides clusters) rows(name, unit string, values map[*cluster]sample) []row {
	ours := values[sides[0]]
	rows := []row{{fmt.Sprintf("%s (%d values)", name, len(ours)), unit, ours}}
	for _, c := range sides[1:] {
		rows = append(rows, row{"  " + c.side.name, unit, values[c]})
		if theirs := values[c].median(); !math.IsInf(theirs, 0) {
			rows = append(rows, row{"  against " + c.side.name, "×", sample{ours.median() / theirs}})
		}
	}
	return rows
}

func loadAverage() string {
	text, _ := os.ReadFile("/proc/loadavg") // it only annotates the figures
	lastMinute, _, _ := strings.Cut(string(text), " ")
	return lastMinute
}
