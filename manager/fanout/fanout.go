// Package fanout asks many nodes at the same time.
package fanout

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// Briefly is the Retry of a report, which should name a failed node soon.
	Briefly    = time.Second
	retryPause = 100 * time.Millisecond
)

// Limits bound one round of questions.
type Limits struct {
	AtOnce  int           // open questions; 0: no limit
	Timeout time.Duration // of the round; 0: only that of the context
	Retry   time.Duration // for how long after the start of the round an unavailable node is asked again
}

// Ask calls ask for each node, and passes the results to got, one at a time. A node has no session for a moment
// whenever its description changes. So if it is UNAVAILABLE and still ready, it is asked again as view has it by then,
// which may be through another manager. One that counts as disconnected meanwhile is only awaited Briefly.
func Ask[A any](ctx context.Context, view func() *state.State, nodes []model.Node, l Limits,
	ask func(context.Context, model.Node) (A, error), got func(model.Node, A, error)) {
	if l.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.Timeout)
		defer cancel()
	}
	retrying, cancel := context.WithTimeout(ctx, l.Retry)
	defer cancel()
	began := time.Now()
	var mu sync.Mutex
	g := panics.WithLimit(cmp.Or(l.AtOnce, -1))
	for _, n := range nodes {
		g.Go(func() error {
			a, err := ask(ctx, n)
			for status.Code(err) == codes.Unavailable && wake.Sleep(retrying, retryPause) {
				now, _ := view().Node(n.ID)
				if now.Status.State != model.NodeReady && time.Since(began) > Briefly {
					break
				}
				a, err = ask(ctx, now)
			}
			mu.Lock()
			defer mu.Unlock()
			got(n, a, err)
			return nil
		})
	}
	_ = g.Wait() // the errors have gone to got
}
