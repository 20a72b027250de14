package state

import (
	"iter"

	"github.com/swarmnet/swarmnet/model"
)

// A task usually gets its endpoints, and then its node. A successor that needs the addresses of a running task gets its
// node first, so that it has its image before that task stops.

// MayDeferEndpoints reports whether a new task may go on to the scheduler without its endpoints.
func (s Shared) MayDeferEndpoints(t *model.Task) bool {
	newAndHeldBack := t.Status.State == model.TaskNew && t.Desired == model.DesireReady
	return newAndHeldBack && t.Spec.Container != nil && s.mayAwaitEndpoints(t) // only a container has an image to pull
}

// AwaitsEndpoints reports whether a task has deferred its endpoints, and still lacks them.
func (s Shared) AwaitsEndpoints(t *model.Task) bool {
	beforeStart := t.Status.State > model.TaskNew && t.Status.State <= model.TaskPreparing
	return beforeStart && s.mayAwaitEndpoints(t) && !s.HasEndpoints(t.ID)
}

// mayAwaitEndpoints reports whether a task is a service's task with networks, in a cluster that can defer endpoints.
// Its node then sees from its networks that endpoints are missing, and waits for them.
func (s Shared) mayAwaitEndpoints(t *model.Task) bool {
	attached := len(t.Networks) > 0 && !model.OnHost(t.Networks)
	return attached && !t.Standalone() && s.s.Level() >= model.ReplacementLevel
}

// HeldBack iterates over the ids and services of the tasks that are past TaskNew but must not start yet (DesireReady),
// in order of creation. Those that await their endpoints are among them. If the State is the view of a Draft, the
// caller may apply commands during the iteration.
func (s Shared) HeldBack() iter.Seq2[model.TaskID, model.ServiceID] {
	return s.Waiting(heldBackState)
}

// heldBackState is the state under which the index byTaskWaiting lists the tasks of HeldBack, whatever their real state
// is. The index has no other use for this value.
const heldBackState = model.TaskPreparing

func isHeldBack(t *model.Task) bool {
	return t.Desired == model.DesireReady && t.Status.State > model.TaskNew && !t.Status.State.Terminal()
}
