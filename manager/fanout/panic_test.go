package fanout

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
)

func TestPanicHoldsNeitherALockNorAPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := 0
		ask := func(context.Context, model.Node) (int, error) { return 0, nil }
		got := func(model.Node, int, error) { answers++; panic("bug") }
		p := panics.Catch(func() {
			AskPaced(t.Context(), nil, make([]model.Node, manyNodes), Limits{AtOnce: 1}, ask, got)
		})
		if p == nil || answers != manyNodes {
			t.Errorf("%d answers, panic %v", answers, p)
		}
	})
}
