package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/e2e/bench/eventlog"
)

const (
	// logPoll is seldom, because reading the log takes CPU time from the nodes. The figures come from the log's times.
	logPoll = 100 * time.Millisecond
	// followTimeout bounds the wait for the nodes to follow an event.
	followTimeout = 30 * time.Second
	// afterRemoval is the time in which the nodes finish the removal of a service.
	afterRemoval = 4 * time.Second
)

// never is the time of an event that some node did not follow.
var never = math.Inf(1)

// createService creates the service that is measured next. Its tasks listen within listenDelay.
func (c *cluster) createService(replicas int, listenDelay time.Duration, flags string) {
	c.created++
	c.service = fmt.Sprint("s", c.created)
	// No replacement of a crashed task may start during a later event.
	c.docker(fmt.Sprintf("%s--name %s --replicas %d --restart-delay 1h -e 'NODE={{.Node.Hostname}}' "+
		"--label swarmnet.shared-binds=true "+ // all nodes see the folder of the events
		"--mount type=bind,src=%s,dst=/events %s %s /witness task /events/%[2]s %[7]s %s",
		createService, c.service, replicas, c.logDir(), flags, witnessImage, witnessSubnet, listenDelay))
}

// startReachedService creates a service, and returns its tasks when all nodes have reached them.
func (c *cluster) startReachedService(replicas int, flags string) []eventlog.Event {
	c.createService(replicas, 0, flags)
	tasks := c.awaitTasks(replicas)
	c.setWatched(c.service)
	defer c.stopWatching()
	for _, task := range tasks {
		if c.timeToReach(task, c.nodes, setupTimeout) == never {
			c.fail(fmt.Errorf("not all nodes reach the task %s on %s", task.Addr, task.Node))
		}
	}
	return tasks
}

// removeServices removes all services of all sides.
func (sides clusters) removeServices() {
	for _, c := range sides {
		c.docker("service rm " + c.docker("service ls -q | xargs"))
	}
	sides[0].pause(afterRemoval)
}

// startWatching returns when the clients resolve the service. Its pause keeps events out of step with timers.
func (c *cluster) startWatching() {
	c.setWatched(c.service)
	c.pause(300*time.Millisecond + rand.N(500*time.Millisecond))
}

func (c *cluster) stopWatching() { c.setWatched("") }

func (c *cluster) setWatched(service string) {
	c.fail(os.WriteFile(filepath.Join(c.logDir(), eventlog.WatchFile), []byte(service), 0o644))
}

func (c *cluster) readLog() eventlog.Log {
	log, err := eventlog.Read(filepath.Join(c.logDir(), c.service))
	c.fail(err)
	return log
}

// awaitLog reports whether the service's log meets a condition within a time.
func (c *cluster) awaitLog(limit time.Duration, holds func(eventlog.Log) bool) bool {
	for deadline := time.Now().Add(limit); c.err == nil && time.Now().Before(deadline); c.pause(logPoll) {
		if holds(c.readLog()) {
			return true
		}
	}
	return false
}

// awaitTasks returns the service's first tasks when they listen. After an error, they are zero.
func (c *cluster) awaitTasks(count int) []eventlog.Event {
	tasks := make([]eventlog.Event, count)
	if !c.awaitLog(setupTimeout, func(l eventlog.Log) bool { return copy(tasks, l.Tasks()) == count }) {
		c.fail(fmt.Errorf("%d tasks of %s do not listen within %s", count, c.service, setupTimeout))
	}
	return tasks
}

// addTask scales the service up by one, and returns the new task when it listens.
func (c *cluster) addTask() eventlog.Event {
	replicas := len(c.readLog().Tasks()) + 1
	c.docker(fmt.Sprintf("service scale -d %s=%d", c.service, replicas))
	return c.awaitTasks(replicas)[replicas-1]
}

// timeToReach returns the milliseconds from a task's listening until the last of some nodes has connected, or never.
func (c *cluster) timeToReach(task eventlog.Event, nodes []string, limit time.Duration) float64 {
	reached := func(l eventlog.Log) (time.Time, bool) { return l.ReachedBy(nodes, task.Addr) }
	return c.timeUntil(task.At, limit, reached)
}

// timeToDrop returns the milliseconds from a task's end until none of some nodes resolves it, or never.
func (c *cluster) timeToDrop(task eventlog.Event, nodes []string, ended time.Time) float64 {
	dropped := func(l eventlog.Log) (time.Time, bool) { return l.DroppedBy(nodes, task.Addr) }
	return c.timeUntil(ended, followTimeout, dropped)
}

func (c *cluster) timeUntil(since time.Time, limit time.Duration, find func(eventlog.Log) (time.Time, bool)) float64 {
	var at time.Time
	found := c.awaitLog(limit, func(l eventlog.Log) (ok bool) {
		at, ok = find(l)
		return ok
	})
	if !found {
		return never
	}
	return 1000 * at.Sub(since).Seconds()
}
