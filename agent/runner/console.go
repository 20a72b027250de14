package runner

import (
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// A console is an interactive one-off task: its client types into its terminal, and the task ends with that client.

// hangUpGrace is the time between SIGHUP and SIGKILL for a console. The kill is needed, because a container's first
// process ignores signals that it does not handle. The service's grace period would let it hold locks for too long.
const hangUpGrace = 5 * time.Second

// consoleClients counts the clients of each console. The zero value is ready to use.
type consoleClients struct {
	mu     sync.Mutex
	counts map[model.TaskID]int
}

func (c *consoleClients) add(id model.TaskID, delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[model.TaskID]int{}
	}
	c.counts[id] += delta
	if c.counts[id] == 0 {
		delete(c.counts, id)
	}
}

func (c *consoleClients) has(id model.TaskID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[id] > 0
}

// HoldConsole registers a client of a console, which keeps the console running until hangUp is called. Further calls of
// hangUp do nothing.
func (rs *Runners) HoldConsole(id model.TaskID) (hangUp func()) {
	rs.consoles.add(id, 1)
	return sync.OnceFunc(func() {
		rs.consoles.add(id, -1)
		rs.WorkloadChanged(id) // wakes the runner, for endAbandonedConsole
	})
}

// endAbandonedConsole stops a console that has no client. The runner decides this, and not the client's call, because
// the client may leave during the start, or be lost with an earlier daemon.
func (r *runner) endAbandonedConsole(want desired.Task, workload executor.Status) error {
	running := workload.Phase == executor.Running && !workload.Stopping
	if !running || !want.Spec.IsConsole() || r.runners.consoles.has(r.id) {
		return nil
	}
	return r.cfg.Executor.Stop(r.id, "SIGHUP", hangUpGrace)
}
