package hang

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleTimeoutIsLongerWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := errors.New("silent")
		for busy, want := range map[bool]time.Duration{false: 5 * time.Second, true: 80 * time.Second} {
			began := time.Now()
			ctx, cancel := WithIdleTimeout(t.Context(), 5*time.Second, func() bool { return busy }, silent)
			<-ctx.Done()
			cancel()
			if took := time.Since(began); took != want || context.Cause(ctx) != silent {
				t.Errorf("busy=%t: %v after %s of virtual time", busy, context.Cause(ctx), took)
			}
		}
	})
}
