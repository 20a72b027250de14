package agent

import (
	"context"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// slowVIPs is a balancer that applies virtual addresses only on request.
type slowVIPs struct {
	fakeBalancer
	asked  chan ingress.VIPs
	permit chan struct{}
}

func (f slowVIPs) VIPs(ctx context.Context, _ string, v ingress.VIPs) error {
	select {
	case f.asked <- v:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-f.permit:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// balanced returns assignments with a service web that has a virtual address for the given tasks.
func balanced(revision uint64, tasks ...model.Task) model.AssignmentSet {
	set := assignments(revision, tasks...)
	set.Services["web"] = model.Service{ID: "web", VIPs: []model.VIP{{Network: "app", Addr: netip.MustParseAddr("10.0.1.99")}}}
	for id, ep := range set.Endpoints {
		ep.Service, ep.State = "web", model.TaskRunning
		set.Endpoints[id] = ep
	}
	return set
}

// A node acknowledges that a task drains only when no sandbox there balances to it, regardless of the published
// ports.
func TestAcknowledgesWhatEverySandboxBalances(t *testing.T) {
	h, b := newHost(), newBoss(t)
	slow := slowVIPs{fakeBalancer{h}, make(chan ingress.VIPs), make(chan struct{})}
	a, _ := startAgentWith(t, h, slow, t.TempDir(), b.addr)
	t1, t2 := want("t1", model.DesireRunning, model.TaskAssigned), want("t2", model.DesireRunning, model.TaskAssigned)
	acked := func() uint64 { b.mu.Lock(); defer b.mu.Unlock(); return b.applied }
	// pass applies the requested changes until a condition is true.
	pass := func(what string, ok func() bool) {
		testwait.Until(t, what, func() bool {
			select {
			case <-slow.asked:
				slow.permit <- struct{}{}
			default:
			}
			return ok()
		})
	}
	b.sets <- balanced(1, t1, t2)
	pass("the first set to be acknowledged", func() bool { return acked() == 1 })

	t2.Desired = model.DesireDraining
	b.sets <- balanced(2, t1, t2)
	for held := false; !held; {
		v := <-slow.asked
		held = len(v) == 1 && len(v[0].Draining) == 1
		if !held {
			slow.permit <- struct{}{}
		}
	}
	testwait.Until(t, "all but the sandbox to be in force", func() bool {
		a.acks.mu.Lock()
		defer a.acks.mu.Unlock()
		n := len(a.acks.pending)
		return n > 0 && a.acks.pending[n-1].revision == 2 &&
			a.acks.pending[n-1].meshVersion <= a.meshLoop.Status().Applied &&
			a.acks.pending[n-1].fabricVersion <= a.fabricLoop.Status().Applied
	})
	a.acks.send()
	a.acks.mu.Lock()
	owed := len(a.acks.pending)
	a.acks.mu.Unlock()
	if owed == 0 {
		t.Error("the node says that it has in force what one sandbox has not")
	}
	slow.permit <- struct{}{}
	pass("the second set to be acknowledged", func() bool { return acked() == 2 })
}
