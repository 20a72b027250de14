package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

const (
	containerRounds = 3
	manyReplicas    = 50
)

const containersMethod = `A time ends when the processes exist.
Memory for each container is the growth of the proportional set size of all processes of the node, without the kernel.
An idle daemon is the resident set of the process swarmnet daemon or dockerd, without containerd. It manages a cluster
of one node with one overlay, and has had no container for at least 15 s.`

// containerCosts has the figures of one side.
type containerCosts struct {
	first, scale, update sample // seconds
	memory, shims        sample // MB for each container
	daemon, daemonData   sample // MB, before each round
}

// compareContainers measures what a user waits for, and the memory of containers and of the daemon.
func compareContainers(r rivals) []row {
	var costs [2]containerCosts
	r.inTurns(containerRounds, func(side int) { r[side].round(&costs[side]) })
	if r[0].err != nil {
		return nil
	}
	a, b := costs[0], costs[1]
	return slices.Concat(
		against("the first container", "s", a.first, b.first),
		against(fmt.Sprint("from 1 to ", manyReplicas), "s", a.scale, b.scale),
		against("a rolling update", "s", a.update, b.update),
		against("memory for each container", "MB", a.memory, b.memory),
		[]row{{"swarmnet's shims, for each container", "MB", a.shims}},
		against("memory of an idle daemon, new", "MB", a.daemon[:1], b.daemon[:1]),
		against("the same without mapped files", "MB", a.daemonData[:1], b.daemonData[:1]),
		against("memory of an idle daemon, after a round", "MB", a.daemon[1:], b.daemon[1:]),
		against("the same without mapped files", "MB", a.daemonData[1:], b.daemonData[1:]))
}

// round creates, scales, updates and removes a service.
func (o *orchestrator) round(c *containerCosts) {
	before, after := fmt.Sprint(1e8+os.Getpid()), fmt.Sprint(2e8+os.Getpid()) // no other process sleeps for these
	idle := o.settledMemory()
	c.daemon = append(c.daemon, o.memoryOf(o.daemon, "Rss"))
	c.daemonData = append(c.daemonData, o.memoryOf(o.daemon, "Anonymous"))
	c.first = append(c.first,
		o.await(1, before, createService+"--name s --update-parallelism 10 "+sleepImage+" sleep "+before))
	c.scale = append(c.scale,
		o.await(manyReplicas, before, fmt.Sprint("service scale -d s=", manyReplicas)))
	c.memory = append(c.memory, (o.settledMemory()-idle)/manyReplicas)
	c.shims = append(c.shims, o.memoryOf("^swarmnet shim", "Pss_Anon")/manyReplicas)
	c.update = append(c.update,
		o.await(manyReplicas, after, "service update -d --no-resolve-image --args 'sleep "+after+"' s"))
	o.await(0, after, "service rm s")
}

// settledMemory returns the proportional set size of the node's processes in MB, after a pause.
func (o *orchestrator) settledMemory() float64 {
	if o.err == nil {
		o.err = sleep(o.ctx, 15*time.Second)
	}
	return o.memoryOf(".", "Pss")
}

// memoryOf sums a line of smaps_rollup (proc(5)) over the processes whose command line matches, in MB.
func (o *orchestrator) memoryOf(pattern, line string) float64 {
	return o.number(o.node, `for p in $(pgrep -f '`+pattern+`'); do cat /proc/$p/smaps_rollup || :; done |
		awk '/^`+line+`:/ { n += $2 } END { print n * 1024 / 1e6 }'`)
}

// await returns the seconds from a docker command until count processes run `sleep arg`.
func (o *orchestrator) await(count int, arg, command string) float64 {
	began := time.Now()
	o.docker(command)
	if o.err == nil {
		o.err = until(o.ctx, 5*time.Minute, command, func() (bool, error) {
			if sleepers(arg) == count {
				return true, nil
			}
			return false, sleep(o.ctx, time.Since(began)/50) // counting takes CPU time from the starts
		})
	}
	return time.Since(began).Seconds()
}

func sleepers(arg string) (count int) {
	for _, pid := range processes() {
		if sleepsFor(pid, arg) {
			count++
		}
	}
	return count
}

func sleepsFor(pid int, arg string) bool {
	text, _ := os.ReadFile(fmt.Sprint("/proc/", pid, "/cmdline")) // it may have ended
	return string(text) == "sleep\x00"+arg+"\x00"
}

// processes returns the ids of all processes of the machine.
func processes() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
