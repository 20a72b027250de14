package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// managersBySize grows a cluster of three real managers and stand-ins, with one stack for each node, and prints what
// the managers need. At last the leader loses its power. SWARMNET_NODES names one size in place of six.
func managersBySize(ctx context.Context, _ *lab, out io.Writer) error {
	sizes := []int{10, 50, 125, 250, 500, 1000}
	if only, err := strconv.Atoi(os.Getenv("SWARMNET_NODES")); err == nil {
		sizes = []int{only}
	}
	return withCrowd(ctx, len(managers), func(c *crowdLab) error {
		fmt.Fprintln(out, "nodes  tasks  growing: s, CPU s, ended sessions  idle CPU %  memory: MiB, peak  disk MiB")
		for _, nodes := range sizes {
			if err := c.growTo(ctx, nodes, out); err != nil {
				return err
			}
		}
		return c.loseLeader(ctx, sizes[len(sizes)-1], out)
	})
}

// growTo prints a row. CPU is the mean of the managers, memory and disk are those of the largest.
func (c *crowdLab) growTo(ctx context.Context, nodes int, out io.Writer) error {
	const settle, idle = 10 * time.Second, 10 * time.Second
	each := float64(len(c.managers))
	began, before, ended := time.Now(), c.cpu(), 0
	for _, verb := range []string{"nodes", "stacks"} {
		n, err := c.order(verb, nodes)
		ended += n
		if err != nil {
			return err
		}
	}
	took, worked := time.Since(began).Seconds(), (c.cpu()-before)/each
	if err := sleep(ctx, settle); err != nil {
		return err
	}
	before = c.cpu()
	if err := sleep(ctx, idle); err != nil {
		return err
	}
	resting := 100 * (c.cpu() - before) / each / idle.Seconds()
	disk := 0
	for _, m := range c.managers {
		text, err := c.on(ctx, m, "du", "-sm", filepath.Join(os.TempDir(), "swarmnet-lab-"+c.name, m, "data"))
		if err != nil {
			return err
		}
		n, _ := strconv.Atoi(strings.Fields(text)[0])
		disk = max(disk, n)
	}
	_, err := fmt.Fprintf(out, "%5d %6d %11.0f %6.0f %15d %12.1f %12d %5d %9d\n", nodes, nodes*stackTasks, took, worked,
		ended, resting, c.memory("VmRSS:"), c.memory("VmHWM:"), disk)
	return err
}

// memory returns the largest value of the managers for a field of /proc/PID/status, in MiB.
func (c *crowdLab) memory(field string) (most int) {
	pids, _ := membersOf(c.name + "/")
	for _, pid := range pids {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		_, rest, _ := strings.Cut(string(text), field)
		kib := 0
		_, _ = fmt.Sscan(rest, &kib) // 0 if the process has ended
		most = max(most, kib>>10)
	}
	return most
}

func (c *crowdLab) loseLeader(ctx context.Context, nodes int, out io.Writer) error {
	text, err := c.swarm(ctx, "node", "ls", "--filter", "role=manager", "--format", "{{.ManagerStatus}} {{.Hostname}}")
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(text, "Leader ")
	leader, _, _ := strings.Cut(rest, "\n")
	began := time.Now()
	if _, err := c.run(ctx, "lab", "kill", "--name", c.name, leader); err != nil {
		return err
	}
	ended, err := c.order("sessions", nodes/4)
	fmt.Fprintf(out, "the leader is off: %d sessions have moved after %.1f s; peak memory %d MiB\n", ended,
		time.Since(began).Seconds(), c.memory("VmHWM:"))
	return err
}
