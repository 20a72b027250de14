package dispatcher

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Agents acknowledge the assignment sets that they have applied. A node gets a new set only if something has changed
// for it. Its last acknowledgement therefore also covers all later revisions without a change for the node.
//
// The planners wait until load balancing changes have reached every node: an old task must be out of all load
// balancers, or a new one in all of them. Such a change has a revision, so one number per node is enough for all tasks.
// A burst of changes costs one small command per node, regardless of the number of tasks. No command is proposed if no
// planner can be waiting.

// acknowledge records the revision that the node has applied, if a planner may be waiting for it.
func (ss *session) acknowledge() {
	// The feed remembers what the agent has reported.
	if ack, isAwaited := ss.feed.Acknowledge(ss.view()); isAwaited {
		ss.server.acks.add(ack)
	}
}

// ackBatcher collects the acknowledgements of all sessions and proposes them in batches.
type ackBatcher struct {
	backend    Backend
	batchDelay time.Duration
	wake       chan struct{}

	mu      sync.Mutex
	pending map[model.NodeID]state.Acknowledge
}

func newAckBatcher(cfg Config) *ackBatcher {
	// A commit starts the delays of a round and of a batch together. The round comes first, so the batch has its acks.
	return &ackBatcher{backend: cfg.Backend, batchDelay: cfg.Coalesce + time.Microsecond, wake: make(chan struct{}, 1),
		pending: map[model.NodeID]state.Acknowledge{}}
}

func (a *ackBatcher) add(c state.Acknowledge) {
	a.mu.Lock()
	// The epoch counts the starts of the agent. Revisions are only compared within one, because each begins again at 0.
	if old, ok := a.pending[c.Node]; !ok || old.Epoch != c.Epoch || old.Revision < c.Revision {
		a.pending[c.Node] = c
	}
	a.mu.Unlock()
	wake.Up(a.wake)
}

func (a *ackBatcher) take() []state.Command {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []state.Command
	for _, c := range a.pending {
		out = append(out, c)
	}
	clear(a.pending)
	slices.SortFunc(out, func(x, y state.Command) int {
		return cmp.Compare(x.(state.Acknowledge).Node, y.(state.Acknowledge).Node)
	})
	return out
}

// run proposes acknowledgements until ctx ends. It repeats those that could not be proposed, unless their nodes have
// sent newer ones.
func (a *ackBatcher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		}
		wake.Sleep(ctx, a.batchDelay)
		cmds := a.take()
		if len(cmds) == 0 {
			continue
		}
		if a.propose(ctx, cmds) != nil {
			wake.Sleep(ctx, retryDelay)
			for _, c := range cmds {
				a.retry(c.(state.Acknowledge))
			}
		}
	}
}

// retry adds an acknowledgement that could not be proposed, unless there is a newer one.
func (a *ackBatcher) retry(c state.Acknowledge) {
	a.mu.Lock()
	if _, hasNewer := a.pending[c.Node]; !hasNewer {
		a.pending[c.Node] = c
	}
	a.mu.Unlock()
	wake.Up(a.wake)
}

func (a *ackBatcher) propose(ctx context.Context, cmds []state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := a.backend.Propose(ctx, dispatcherActor, cmds...)
	return err
}
