package main

import "time"

const (
	idleServices      = 20
	idleTrafficSettle = 15 * time.Second
	idleTrafficWindow = 30 * time.Second
	idleTrafficMethod = `The cluster has 20 services of one task, and the clients are silent.
All sides are measured in the same 30 s.
Each value is the traffic of one worker, in both directions and with Ethernet headers.`
)

func compareIdleTraffic(sides clusters, _ int) []row {
	for _, c := range sides {
		for range idleServices {
			c.createService(1, 0, "")
			c.awaitTasks(1)
		}
	}
	defer sides.removeServices()
	sides[0].pause(idleTrafficSettle)
	began := time.Now()
	before := sides.workerBytes()
	sides[0].pause(idleTrafficWindow)
	seconds := time.Since(began).Seconds()
	rates := map[*cluster]sample{}
	for c, after := range sides.workerBytes() {
		for i := range after {
			rates[c] = append(rates[c], (after[i]-before[c][i])/seconds/1000)
		}
	}
	return sides.rows("idle traffic of a worker", "kB/s", rates)
}

// workerBytes returns the bytes that each worker has sent and received.
func (sides clusters) workerBytes() map[*cluster]sample {
	counts := map[*cluster]sample{}
	for _, c := range sides {
		for _, node := range c.workers() {
			count, err := trafficOf(node, c.text(node, "cat /proc/net/dev"))
			c.fail(err)
			counts[c] = append(counts[c], count)
		}
	}
	return counts
}
