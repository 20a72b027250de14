package reconcile

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// maxPause bounds the pause between two rounds of work. A daemon that runs late may pause longer, so that it has time
// for heartbeats and gossip.
const maxPause = 100 * time.Millisecond

// Throttle limits the rate of repeated work. After each round there is a pause of twice its duration. So a burst of
// changes needs only a few rounds. The zero value is ready to use. Only one goroutine may use it.
type Throttle struct{ until time.Time }

// Worked records a round that started at began and ends now.
func (t *Throttle) Worked(began time.Time) {
	now := time.Now()
	t.until = now.Add(min(2*now.Sub(began), maxPause+lag.Grace()/4))
}

// Slot waits until the next round may start. It only fails if ctx ends, as Config.Slot requires.
func (t *Throttle) Slot(ctx context.Context) (release func(), err error) {
	if !wake.Sleep(ctx, time.Until(t.until)) {
		return nil, ctx.Err()
	}
	return func() {}, nil
}
