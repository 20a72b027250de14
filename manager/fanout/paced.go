package fanout

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// mostHeld is the time after which a paced question no longer counts as open. By then, a node is waiting for
	// timeouts and does little work. It is longer while this process runs late.
	mostHeld = time.Second
	// From manyNodes on, a slow answer more likely means that the questions overload hosts which the nodes share.
	manyNodes = 50
	// leastAtOnce is the number of open questions to which timeouts can reduce a round.
	leastAtOnce = 4
)

// AskPaced is Ask for questions that cause work on other nodes, too. It starts them in the order of nodes, as those
// before them are answered. The Timeout and the Retry count from the start of each question. Among many nodes, each
// timeout lowers the number of open questions, and its node is asked once more at the end.
func AskPaced[A any](ctx context.Context, view func() *state.State, nodes []model.Node, l Limits,
	ask func(context.Context, model.Node) (A, error), got func(model.Node, A, error)) {
	careful := l.AtOnce > 0 && len(nodes) >= manyNodes
	open := make(chan struct{}, cmp.Or(l.AtOnce, len(nodes)))
	var mu sync.Mutex
	var late []model.Node
	askOne := func(n model.Node, mayRepeat bool) (keepsPlace bool) {
		Ask(ctx, view, []model.Node{n}, l, ask, func(n model.Node, a A, err error) {
			mu.Lock()
			defer mu.Unlock()
			if !mayRepeat || status.Code(err) != codes.DeadlineExceeded {
				got(n, a, err)
				return
			}
			late = append(late, n)
			keepsPlace = l.AtOnce-len(late) >= leastAtOnce
		})
		return keepsPlace
	}
	askAll := func(nodes []model.Node, mayRepeat bool) {
		var wg panics.WaitGroup
		defer wg.Wait()
		for _, n := range nodes {
			open <- struct{}{}
			release := sync.OnceFunc(func() { <-open })
			wg.Go(func() {
				if !careful {
					defer lag.AfterFunc(mostHeld, release).Stop()
				}
				keepsPlace := false
				defer func() {
					if !keepsPlace {
						release()
					}
				}()
				keepsPlace = askOne(n, mayRepeat)
			})
		}
	}
	askAll(nodes, careful)
	askAll(late, false)
}
