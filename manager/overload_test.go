package manager

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A command can cause the overload itself, so the grace period must also cover calls that have begun before it.
func TestCallsWaitLongerOnAnOverloadedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(t, rand.New(rand.NewPCG(1, 1)), 3, 0)
		one := h.list[0]
		read := h.call(one, operation{}, func(ctx context.Context, _ *call) error { return one.manager.Linearize(ctx) })
		write := h.call(one, operation{}, func(ctx context.Context, _ *call) error {
			_, err := one.manager.Propose(ctx, "admin", state.RaiseLevel{Level: 2})
			return err
		})
		defer lag.Start().Stop()
		time.Sleep(answerTimeout + lag.MaxGrace/2)
		h.collect()
		if len(h.calls) != 2 {
			t.Errorf("%d of 2 calls wait during the grace period", len(h.calls))
		}
		time.Sleep(lag.MaxGrace)
		h.collect()
		for c, want := range map[*call]string{read: "in time; ", write: "in time: it is not known whether"} {
			if c.err == nil || !strings.Contains(c.err.Error(), want) {
				t.Errorf("got %v, want %q", c.err, want)
			}
			blamesLoad := strings.HasSuffix(fmt.Sprint(c.err), "its host is overloaded")
			if !blamesLoad || wire.ErrorInfoOf(c.err).Reason != wire.ReasonNoAnswer {
				t.Errorf("got %v with %+v, want the overload as the cause", c.err, wire.ErrorInfoOf(c.err))
			}
		}
	})
}
