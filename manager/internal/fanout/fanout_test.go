package fanout

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet"
)

func TestPacedQuestionsWaitForTheirTurn(t *testing.T) {
	const timeout = 3 * time.Second
	for answerAfter, want := range map[time.Duration]map[time.Duration]int{
		100 * time.Millisecond:  {0: 4, 100 * time.Millisecond: 4, 200 * time.Millisecond: 2},
		2500 * time.Millisecond: {0: 4, mostHeld: 4, 2 * mostHeld: 2}, // the last ones end after the first timeout
	} {
		synctest.Test(t, func(t *testing.T) {
			began, starts := time.Now(), map[time.Duration]int{}
			ask := func(ctx context.Context, _ swarmnet.Node) (time.Duration, error) {
				start := time.Since(began)
				time.Sleep(answerAfter)
				return start, ctx.Err()
			}
			got := func(_ swarmnet.Node, start time.Duration, err error) {
				if err == nil {
					starts[start]++
				}
			}
			AskPaced(t.Context(), nil, make([]swarmnet.Node, 10), Limits{AtOnce: 4, Timeout: timeout}, ask, got)
			if !maps.Equal(starts, want) {
				t.Errorf("answers after %v: the questions start at %v, want %v", answerAfter, starts, want)
			}
		})
	}
}
