// Package testwait bounds the time for which tests wait for a condition.
package testwait

import (
	"os"
	"testing"
	"time"
)

// Env is an environment variable with another limit. `make planted` sets a shorter one, because with each planted bug
// some test waits for a condition that never becomes true.
const Env = "SWARMNET_TEST_WAIT"

// InVain begins the message of a test that has given up waiting.
const InVain = "waited in vain"

// Limit is the time after which a test gives up waiting. It does not say how long something may take, because a busy
// machine may need seconds instead of milliseconds.
var Limit = limit()

func limit() time.Duration {
	if d, err := time.ParseDuration(os.Getenv(Env)); err == nil && d > 0 {
		return d
	}
	return time.Minute
}

// Until waits until a condition is true. If it does not become true within Limit, the test fails.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := Deadline(); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf(InVain+" until %s", what)
		}
	}
}

// NoError waits until check returns no error. If it always returns one within Limit, the test fails with the last one.
func NoError(t testing.TB, what string, check func() error) {
	t.Helper()
	var err error
	for deadline := Deadline(); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if err = check(); err == nil {
			return
		}
	}
	t.Fatalf(InVain+": %s: %v", what, err)
}

// Deadline returns the end of a wait that starts now.
func Deadline() time.Time { return time.Now().Add(Limit) }
