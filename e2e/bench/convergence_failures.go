package main

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet/e2e/bench/eventlog"
)

const (
	// comebackWindow is the time after a crash in which the clients look out for the dead task.
	comebackWindow = 2 * time.Second
	crashMethod    = `A task's process gets SIGKILL.
The time runs until the last node has dropped it from its answer for good.
A task has come back if a node has dropped it, and then resolved it again. The clients watch for at least 2 s.`
)

func compareCrashes(sides clusters, events int) []row {
	tasks := map[*cluster][]eventlog.Event{}
	for _, c := range sides {
		tasks[c] = c.startReachedService(events+1, "") // one stays, so that the name does
	}
	defer sides.removeServices()
	comebacks := map[*cluster]float64{}
	times := sides.inTurns(events, func(c *cluster, round int) sample {
		task := tasks[c][round]
		crashed := c.killTask(task)
		c.pause(comebackWindow)
		millis := c.timeToDrop(task, c.nodes, crashed)
		if c.readLog().CameBack(c.nodes, task.Addr, crashed) {
			comebacks[c]++
		}
		return sample{millis}
	})
	rows := sides.rows("a crash", "ms", times)
	for _, c := range sides {
		rows = append(rows, row{"the task came back: " + c.side.name, "crashes", sample{comebacks[c]}})
	}
	return rows
}

// killTask sends SIGKILL to the process of a task, and returns the time of that.
func (c *cluster) killTask(task eventlog.Event) time.Time {
	for _, pid := range processes() {
		if c.runsTask(pid, task) {
			at := time.Now()
			c.fail(syscall.Kill(pid, syscall.SIGKILL))
			return at
		}
	}
	c.fail(fmt.Errorf("no process of the task %s on %s", task.Addr, task.Node))
	return time.Time{}
}

// runsTask reports whether a process is a task of the measured service. Other labs have the same names and addresses,
// so it also compares the directory of the logs. Read errors mean that the process has ended.
func (c *cluster) runsTask(pid int, task eventlog.Event) bool {
	proc := fmt.Sprint("/proc/", pid)
	args, _ := os.ReadFile(proc + "/cmdline")
	if !bytes.HasPrefix(args, []byte("/witness\x00task\x00/events/"+c.service+"\x00")) {
		return false
	}
	mounted, _ := os.Stat(proc + "/root/events")
	ours, _ := os.Stat(c.logDir())
	routes, _ := os.ReadFile(proc + "/net/fib_trie") // it lists the addresses of the process's network namespace
	return os.SameFile(mounted, ours) && bytes.Contains(routes, []byte(" "+task.Addr+"\n"))
}

const (
	// eventsPerPowerCut makes power cuts rarer than other events, because each needs a reboot.
	eventsPerPowerCut = 5
	powerCutMethod    = `A worker with one task loses its power.
The time runs until the last other node has dropped the task from its answer.`
)

func comparePowerCuts(sides clusters, events int) []row {
	times := sides.inTurns(max(1, events/eventsPerPowerCut), func(c *cluster, round int) sample {
		victim := c.workers()[round%len(c.workers())]
		tasks := c.startReachedService(len(c.nodes), "--replicas-max-per-node 1")
		i := slices.IndexFunc(tasks, func(t eventlog.Event) bool { return t.Node == victim })
		if i < 0 {
			c.fail(fmt.Errorf("%s has no task", victim))
			return nil
		}
		c.pause(2 * time.Second) // for the aftermath of the starts
		c.startWatching()
		cut := time.Now()
		c.fail(c.Kill(victim))
		millis := c.timeToDrop(tasks[i], c.nodesExcept(victim), cut)
		c.stopWatching()
		clusters{c}.removeServices()
		c.reboot(victim)
		return sample{millis}
	})
	return sides.rows("a power cut", "ms", times)
}
