package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	writeRounds = 5
	writeSpan   = 4 * time.Second
	etcdBinary  = ".cache/etcd/etcd" // made by make bench
)

// smallWrites compares small durable writes by the control API with those to as many members of etcd on the same nodes.
// Both speak TLS to their clients and among themselves. The two are measured in turns, and each round reverses the
// order. The goal for one client is a latency below etcd's.
func smallWrites(ctx context.Context, l *lab, out io.Writer) error {
	dir, err := os.MkdirTemp("", "bench-writes")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	admin := filepath.Join(dir, "admin")
	if _, err := l.swarm(ctx, "cluster", "admin-cert", "-o", admin); err != nil {
		return err
	}
	stop, err := l.startEtcd(ctx, dir)
	if err != nil {
		return err
	}
	defer stop()
	ways := []writeWay{
		{api: "control", certs: admin, members: nodesAt(4747), data: l.name + "/"},
		{api: "etcd", certs: dir, members: nodesAt(etcdClientPort), data: dir + "/"},
	}
	for i := range ways {
		if err := until(ctx, time.Minute, "as many members of "+ways[i].api+" as managers", func() (_ bool, err error) {
			ways[i].pids, err = membersOf(ways[i].data)
			return len(ways[i].pids) == len(managers), err
		}); err != nil {
			return err
		}
	}
	for _, clients := range []int{1, 100, 1000} {
		var rate, latency, cpu [2]sample
		for round := range writeRounds {
			order := []int{0, 1}
			if round%2 == 1 {
				slices.Reverse(order)
			}
			for _, i := range order {
				r, used, err := l.write(ctx, ways[i], clients)
				if err != nil {
					return fmt.Errorf("%s with %d clients: %w", ways[i].api, clients, err)
				}
				if r.Failed > 0 {
					fmt.Fprintf(out, "%s with %d clients: %d of %d writes failed\n", ways[i].api, clients, r.Failed, r.All+r.Failed)
				}
				rate[i], latency[i] = append(rate[i], r.Rate), append(latency[i], r.Latency)
				cpu[i] = append(cpu[i], used/float64(r.All)*1e6)
			}
		}
		fmt.Fprintf(out, "%d clients\n", clients)
		goal := ""
		if clients == 1 {
			goal = " (goal: below 1)"
		}
		table(out,
			row{"writes against etcd's", "x", ratios(rate[0], rate[1])},
			row{"latency (median) against etcd's" + goal, "x", ratios(latency[0], latency[1])},
			row{"CPU of the members for a write, against etcd's", "x", ratios(cpu[0], cpu[1])},
			row{"writes", "/s", rate[0]}, row{"latency (median)", "ms", latency[0]}, row{"CPU of the members for a write", "us", cpu[0]})
	}
	return nil
}

// writeWay is one of the two systems.
type writeWay struct {
	api, certs string
	members    []string // HOST:PORT
	data       string   // part of the path of the members' data
	pids       []int
}

// membersOf returns the daemons and members of etcd that have their data below a directory, as this host numbers them.
func membersOf(data string) ([]int, error) {
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return nil, err
	}
	var out []int
	for _, f := range files {
		text, _ := os.ReadFile(f) // "": the process has ended
		args := strings.Split(string(text), "\x00")
		if len(args) < 2 || filepath.Base(args[0]) != "etcd" && args[1] != "daemon" || !strings.Contains(string(text), data) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(f)))
		if err != nil {
			return nil, err
		}
		out = append(out, pid)
	}
	return out, nil
}

// write runs the load once, on the host that is no member, and returns the CPU time of the members too, in seconds.
func (l *lab) write(ctx context.Context, w writeWay, clients int) (r writeResult, cpu float64, err error) {
	for _, pid := range w.pids {
		cpu -= cpuSeconds(pid)
	}
	text, err := l.helper(ctx, "outside", append([]string{
		"write", "-api", w.api, "-certs", w.certs, "-clients", strconv.Itoa(clients), "-span", writeSpan.String(),
	}, w.members...)...)
	if err != nil {
		return r, 0, err
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, 0, err
	}
	for _, pid := range w.pids {
		cpu += cpuSeconds(pid)
	}
	return r, cpu, nil
}

var managers = []string{"n1", "n2", "n3"}

// nodesAt are the managers' addresses with a port.
func nodesAt(port int) []string {
	var out []string
	for i := range managers {
		out = append(out, fmt.Sprintf("192.0.2.%d:%d", i+1, port))
	}
	return out
}

func etcdCluster(port int) string {
	var out []string
	for i, addr := range nodesAt(port) {
		out = append(out, managers[i]+"=https://"+addr)
	}
	return strings.Join(out, ",")
}
