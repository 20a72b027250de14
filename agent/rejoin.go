package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/model"
)

// rejoinPause is the time between two requests of a sandbox to join the same service.
const rejoinPause = 30 * time.Second

type serviceJoin struct {
	sandbox model.TaskID
	service model.ServiceID
}

// rejoinServices makes running standalone containers join the external service in their label, if that was removed and
// has been created again.
func (a *Agent) rejoinServices(ctx context.Context, wg *sync.WaitGroup, set model.AssignmentSet, tasks []desired.Task) {
	expired := func(_ serviceJoin, at time.Time) bool { return time.Since(at) > rejoinPause }
	maps.DeleteFunc(a.planning.rejoinRequestedAt, expired)
	for i := range tasks {
		t := &tasks[i] // a pointer, because the goroutine would move a copy of every task to the heap
		hasService := t.In() != ""
		// A Lent task has ended. Its status says running only because other sandboxes still use its namespace.
		hasEnded := t.Status.State.Terminal() || t.Stack.Lent
		if hasService || t.Desired != model.DesireRunning || hasEnded {
			continue
		}
		service := desired.Labelled(set, t.Task) // zero unless the task can join it, on one of its networks
		_, asked := a.planning.rejoinRequestedAt[serviceJoin{t.ID, service.ID}]
		if asked || service.ID == "" || !t.Ready { // Ready: it has all its endpoints
			continue
		}
		a.planning.rejoinRequestedAt[serviceJoin{t.ID, service.ID}] = time.Now()
		networkIndex := slices.IndexFunc(t.Networks, func(n model.NetworkAttachment) bool { return service.On(n.Network) })
		wg.Go(func() {
			_, err := a.session.Attach(ctx, t.ID, t.Name(), t.Spec.Hostname, t.Networks[networkIndex], string(service.ID))
			if err != nil && ctx.Err() == nil {
				a.cfg.Logger.Warn("a sandbox cannot join its service again", "sandbox", t.Name(), "err", err)
			}
		})
	}
}
