package fanout

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

func TestPacedQuestionsWaitForTheirTurn(t *testing.T) {
	const timeout = 3 * time.Second
	for answerAfter, want := range map[time.Duration]map[time.Duration]int{
		100 * time.Millisecond:  {0: 4, 100 * time.Millisecond: 4, 200 * time.Millisecond: 2},
		2500 * time.Millisecond: {0: 4, mostHeld: 4, 2 * mostHeld: 2}, // the last ones end after the first timeout
	} {
		synctest.Test(t, func(t *testing.T) {
			began, starts := time.Now(), map[time.Duration]int{}
			ask := func(ctx context.Context, _ model.Node) (time.Duration, error) {
				start := time.Since(began)
				time.Sleep(answerAfter)
				return start, ctx.Err()
			}
			got := func(_ model.Node, start time.Duration, err error) {
				if err == nil {
					starts[start]++
				}
			}
			AskPaced(t.Context(), nil, make([]model.Node, 10), Limits{AtOnce: 4, Timeout: timeout}, ask, got)
			if !maps.Equal(starts, want) {
				t.Errorf("answers after %v: the questions start at %v, want %v", answerAfter, starts, want)
			}
		})
	}
}

func TestTimeoutsAmongManyNodesSlowTheRoundDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bearable = 6 // questions at a time
		var open atomic.Int32
		ask := func(context.Context, model.Node) (bool, error) {
			defer open.Add(-1)
			overloaded := open.Add(1) > bearable
			time.Sleep(3 * time.Second)
			if overloaded {
				return false, status.Error(codes.DeadlineExceeded, "late")
			}
			return true, nil
		}
		answers := map[bool]int{}
		got := func(_ model.Node, answered bool, _ error) { answers[answered]++ }
		AskPaced(t.Context(), nil, make([]model.Node, 200), Limits{AtOnce: 20}, ask, got)
		if !maps.Equal(answers, map[bool]int{true: 200}) {
			t.Errorf("answers: %v", answers)
		}
	})
}
