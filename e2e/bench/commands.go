package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
)

const (
	commandRuns = 5
	farRuns     = 3 // at most: they take long, and round trips vary less than CPU time
	// rowBudget is the time after which a row starts no additional run.
	rowBudget     = 15 * time.Second
	farRoundTrip  = 100 * time.Millisecond
	leastServices = 3
)

const commandsMethod = `Each side is a cluster of one node. At size N, it has N volumes, and the stack "big" of N services.
Each service has 10 tasks that fit no node, and its own network, secret and config. The stack "shop" has 3 of them.
CPU time is that of the client + that of the daemon, containerd and the shims. A change counts until the daemon is calm.
Calls and bytes are counted at the daemon's socket. Each cell is the run with the median CPU time.
From afar, the client is on another host. Round trips are the time that a delay of 100 ms adds, divided by that delay.
swarmnet's connections have TLS there, and Swarm's do not.`

// commandSettings are the settings from the environment.
type commandSettings struct {
	parts []commandPart // with the rows whose names match SWARMNET_COMMANDS
	sizes []int         // SWARMNET_SIZES, separated by commas
	runs  int           // SWARMNET_RUNS
	keep  string        // SWARMNET_KEEP begins the names of labs that stay for the next time
}

// compareCommands measures each command through each interface, beside Docker Swarm. Each size has its own lab.
func compareCommands(ctx context.Context, _ *lab, out io.Writer) error {
	settings, err := readCommandSettings()
	if err != nil {
		return err
	}
	if err := canCompareWithSwarm("curl", "nft"); err != nil {
		fmt.Fprintln(out, "left out:", err, "(`make bench` installs all that it needs)")
		return nil
	}
	fmt.Fprintln(out, commandsMethod)
	report := &commandReport{out: out}
	for _, size := range settings.sizes {
		if err := settings.measureSize(ctx, size, report); err != nil {
			return fmt.Errorf("size %d: %w", size, err)
		}
	}
	if len(report.failed) > 0 {
		return fmt.Errorf("these rows failed: %s", strings.Join(report.failed, "; "))
	}
	return nil
}

func readCommandSettings() (commandSettings, error) {
	s := commandSettings{keep: os.Getenv("SWARMNET_KEEP")}
	only, err := regexp.Compile(os.Getenv("SWARMNET_COMMANDS"))
	if err != nil {
		return s, fmt.Errorf("SWARMNET_COMMANDS: %w", err)
	}
	for _, part := range commandParts() {
		part.rows = slices.DeleteFunc(part.rows, func(r commandRow) bool { return !only.MatchString(r.name) })
		if len(part.rows) > 0 {
			s.parts = append(s.parts, part)
		}
	}
	if len(s.parts) == 0 {
		return s, fmt.Errorf("SWARMNET_COMMANDS=%q matches no row of e2e/bench/commands_rows.go", only)
	}
	sizes := cmp.Or(os.Getenv("SWARMNET_SIZES"), "30,300")
	for text := range strings.SplitSeq(sizes, ",") {
		size, err := strconv.Atoi(text)
		if err != nil || size < leastServices {
			return s, fmt.Errorf("SWARMNET_SIZES=%q: expected numbers from %d, separated by commas", sizes, leastServices)
		}
		s.sizes = append(s.sizes, size)
	}
	s.runs, err = positiveSetting("SWARMNET_RUNS", commandRuns)
	return s, err
}

func (s commandSettings) measureSize(ctx context.Context, size int, report *commandReport) error {
	l, err := openCommandLab(ctx, size, s.keep)
	if err != nil {
		return err
	}
	if s.keep == "" {
		defer l.down()
	} else {
		defer fmt.Fprintf(report.out, "\nThe lab stays, with its files in %s, until `%s`.\n",
			l.Dir(), labs.CommandLine(l.Name, "down"))
	}
	report.beginSize(size, l.text(swarmNode, "dockerd --version"))
	for _, part := range s.parts {
		l.measurePart(part, s.runs, report)
		if l.err != nil {
			return l.err
		}
	}
	report.summarize()
	return nil
}

// measurePart reports the rows of a part. If a row fails, the others are still measured.
func (l *commandLab) measurePart(part commandPart, runs int, report *commandReport) {
	sides := []commandInterface{ownCLI}
	if slices.ContainsFunc(part.rows, func(r commandRow) bool { return slices.Contains(r.through, dockerOnSwarm) }) {
		sides = append(sides, dockerOnSwarm)
	}
	for _, side := range sides {
		l.prepare(side, part.setup)
	}
	for _, side := range sides {
		l.awaitCalm(side)
	}
	for _, r := range part.rows {
		if l.err != nil {
			return
		}
		medians := l.measureRow(r, runs)
		if l.ctx.Err() == nil {
			report.add(r, medians, l.err)
		}
		l.err = l.ctx.Err()
	}
	for _, side := range sides {
		l.prepare(side, part.teardown)
	}
}

// measureRow returns the median run of each interface. The interfaces take turns.
func (l *commandLab) measureRow(r commandRow, runs int) map[commandInterface]commandCost {
	if r.kind == fromAfar {
		runs = min(runs, farRuns)
	}
	all := map[commandInterface][]commandCost{}
	began := time.Now()
	for range runs {
		for _, via := range r.through {
			all[via] = append(all[via], l.measureRun(r, via))
		}
		if l.err != nil || time.Since(began) > rowBudget {
			break
		}
	}
	medians := map[commandInterface]commandCost{}
	for via, costs := range all {
		slices.SortFunc(costs, func(a, b commandCost) int { return cmp.Compare(r.figure(a), r.figure(b)) })
		medians[via] = costs[(len(costs)-1)/2]
	}
	return medians
}

func (l *commandLab) measureRun(r commandRow, via commandInterface) commandCost {
	switch r.kind {
	case fromAfar:
		return l.measureFar(r, via)
	case restartsDaemon:
		return l.measureRestart(via)
	}
	return l.measureNear(r, via)
}

// measureNear runs a row's command on a node.
func (l *commandLab) measureNear(r commandRow, via commandInterface) commandCost {
	node := cmp.Or(r.node, via.node())
	l.prepare(via, r.before)
	before := l.cpuOfDaemons(via.node(), node)
	cost := l.meter(node, via, r, via.localMeter())
	if r.kind == changesState {
		l.awaitCalm(via)
	}
	cost.daemons = l.cpuOfDaemons(via.node(), node).since(before)
	l.prepare(via, r.after)
	return cost
}

// measureFar runs a row's command on another host, first without a delay and then with one.
func (l *commandLab) measureFar(r commandRow, via commandInterface) commandCost {
	run := func(roundTrip time.Duration) commandCost {
		l.prepare(via, r.before)
		l.fail(l.Slow(spareNode, labs.Line{RoundTrip: roundTrip}))
		cost := l.meter(spareNode, via, r, via.remoteMeter())
		l.fail(l.Slow(spareNode, labs.Line{}))
		l.prepare(via, r.after)
		return cost
	}
	near, far := run(0), run(farRoundTrip)
	far.roundTrips = (far.Seconds - near.Seconds) / farRoundTrip.Seconds()
	return far
}

// measureRestart returns the cost of a daemon's start, until it has answered and is calm.
func (l *commandLab) measureRestart(via commandInterface) commandCost {
	l.stopDaemon(via)
	before := l.cpuOfDaemons(via.node())
	began := time.Now()
	l.startDaemon(via)
	l.awaitManager(via)
	var cost commandCost
	cost.Seconds = time.Since(began).Seconds()
	l.awaitCalm(via)
	cost.daemons = l.cpuOfDaemons(via.node()).since(before)
	return cost
}
