package hang

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// busyFactor is the factor by which an idle timeout grows if its subject is busy all the time.
const busyFactor = 16

// WithIdleTimeout is like context.WithTimeoutCause, but tells a hang from an overload. It calls busy after each second,
// and a busy second counts only a little. Neither does a pause of this process count.
func WithIdleTimeout(ctx context.Context, limit time.Duration, busy func() bool, cause error,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer cancel(cause)
		for limit > 0 && wake.Sleep(ctx, time.Second) {
			if busy() {
				limit -= time.Second / busyFactor
			} else {
				limit -= time.Second
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
