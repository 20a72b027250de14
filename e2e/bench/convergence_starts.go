package main

import "time"

const newTaskMethod = `A service grows by one task.
The time runs from its listening until the last node has resolved it and connected.`

func compareNewTasks(sides clusters, events int) []row {
	for _, c := range sides {
		c.startReachedService(1, "")
	}
	defer sides.removeServices()
	times := sides.inTurns(events, func(c *cluster, _ int) sample {
		return sample{c.timeToReach(c.addTask(), c.nodes, followTimeout)}
	})
	return sides.rows("a new task", "ms", times)
}

const (
	longestListenDelay = 12 * time.Second
	lateListenerMethod = `The tasks of a new service listen 2 to 12 s after their start.
The time runs from there, as for a new task.
Swarm announces a task before it listens, so its clients are refused until then.`
)

func compareLateListeners(sides clusters, events int) []row {
	defer sides.removeServices()
	times := sides.inTurns(1, func(c *cluster, _ int) (times sample) {
		c.createService(events, longestListenDelay, "")
		c.startWatching()
		for _, task := range c.awaitTasks(events) {
			times = append(times, c.timeToReach(task, c.nodes, followTimeout))
		}
		return times
	})
	return sides.rows("a late listener", "ms", times)
}

const (
	// cutOffTimeout is short, because a side that does not follow costs it at each event.
	cutOffTimeout = 3 * time.Second
	cutOffMethod  = `A worker is cut from all managers, until they call it down.
Then a service grows by one task on another worker.
The time runs from its listening until the cut-off worker has resolved it and connected, for 3 s at most.`
)

func compareCutOffNodes(sides clusters, events int) []row {
	cutOff := sides[0].workers()[0]
	for _, c := range sides {
		// The cut also stops the packets of tasks on managers.
		c.startReachedService(1, "--constraint node.role==worker --constraint node.hostname!="+cutOff)
	}
	for _, c := range sides {
		for _, manager := range c.nodes[:clusterManagers] {
			c.fail(c.CutPair(cutOff, manager))
		}
	}
	for _, c := range sides {
		c.awaitReady(len(c.nodes) - 1)
	}
	times := sides.inTurns(events, func(c *cluster, _ int) sample {
		return sample{c.timeToReach(c.addTask(), []string{cutOff}, cutOffTimeout)}
	})
	for _, c := range sides {
		c.fail(c.Heal(cutOff))
	}
	for _, c := range sides {
		c.awaitReady(len(c.nodes))
		c.onEach([]string{cutOff}, c.startClient) // the managers may have given up the old one
	}
	sides.removeServices()
	return sides.rows("a new task, on a node without a manager", "ms", times)
}
