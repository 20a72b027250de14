// Package wake lets the goroutine of a loop pause, and others wake it.
package wake

import (
	"context"
	"time"
)

// Up wakes the receiver of c without waiting for it. If c has room for one value, no call is missed, and the calls
// during one pass of the loop cause one more.
func Up(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
