package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	nodesSettle = 6 * time.Second  // for the first measurement of the paths
	nodesIdle   = 20 * time.Second // the longest period of the probes
	mostWatched = 6                // workers that are measured
)

// growingNodes measures a worker's share of the idle traffic and of a global service.
func growingNodes(ctx context.Context, sizes []int) ([]series, error) {
	idle := series{what: "idle traffic that a worker sends", unit: "kB/s", goal: ofOneChange}
	global := series{what: "a global service, CPU time of a worker", unit: "ms", goal: ofOneChange}
	for _, n := range sizes {
		err := withNodes(ctx, n, func(l *lab, workers []string) error {
			workers = workers[:min(len(workers), mostWatched)]
			rate, err := l.idleTraffic(ctx, workers)
			if err != nil {
				return err
			}
			cpu, err := l.globalService(ctx, workers)
			idle.costs, global.costs = append(idle.costs, rate/1e3), append(global.costs, cpu*1e3)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%d nodes: %w", n, err)
		}
	}
	return []series{idle, global}, nil
}

// withNodes calls use with a lab of n nodes, of which three are managers.
func withNodes(ctx context.Context, n int, use func(l *lab, workers []string) error) error {
	const managers = 3
	l, err := newLab(ctx, os.Getenv("SWARMNET_BIN"), "nodes", "--workers", strconv.Itoa(n-managers))
	if err != nil {
		return err
	}
	defer l.down()
	var workers []string
	for i := managers + 1; i <= n; i++ {
		workers = append(workers, fmt.Sprint("n", i))
	}
	return use(l, workers)
}

// idleTraffic returns the octets per second that the nodes send on average, with all headers.
func (l *lab) idleTraffic(ctx context.Context, nodes []string) (float64, error) {
	var octets, seconds float64
	for i, wait := range []time.Duration{nodesSettle, nodesIdle} {
		if err := sleep(ctx, wait); err != nil {
			return 0, err
		}
		sign := float64(2*i - 1)
		for _, n := range nodes {
			text, err := l.on(ctx, n, "awk", `$1 == "eth0:" { print $10 }`, "/proc/net/dev")
			if err != nil {
				return 0, err
			}
			sent, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
			if err != nil {
				return 0, fmt.Errorf("%s: octets sent: %w", n, err)
			}
			octets, seconds = octets+sign*sent, seconds+sign*float64(time.Now().UnixMilli())/1e3
		}
	}
	return octets / seconds, nil
}

// globalService returns the seconds of CPU time that the nodes' daemons take on average for a new global service on a
// new network. It is the median of three.
func (l *lab) globalService(ctx context.Context, nodes []string) (float64, error) {
	var costs sample
	for i := range 3 {
		name := fmt.Sprint("global", i)
		if _, err := l.swarm(ctx, "network", "create", "-d", "overlay", name); err != nil {
			return 0, err
		}
		before, err := l.daemons(ctx, nodes)
		if err != nil {
			return 0, err
		}
		_, err = l.swarm(ctx, "service", "create", "--name", name, "--mode", "global", "--network", name,
			"--", "sleep", "1d")
		if err != nil {
			return 0, err
		}
		if err := sleep(ctx, time.Second); err != nil { // for the last changes to reach all nodes
			return 0, err
		}
		after, err := l.daemons(ctx, nodes)
		if err != nil {
			return 0, err
		}
		var cpu float64
		for _, n := range nodes {
			cpu += after[n].cpu - before[n].cpu
		}
		costs = append(costs, cpu/float64(len(nodes)))
	}
	return costs.median(), nil
}
