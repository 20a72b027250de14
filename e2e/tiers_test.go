package e2e

import "testing"

// A test is quick, and part of `make test`, unless it calls one of these functions or needContainers.
// internal/testing/tiers finds the calls in the source, so they must be in the test's own function.

// long gives the test to `make e2e-long`, which is part of .ci/run.
func long(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("long: make e2e-long runs it")
	}
}

// slow gives the test to `make e2e-slow`, which is part of `make test-full`. seconds is its approximate duration, by
// which `make e2e-sample` fills its time.
func slow(t *testing.T, seconds int) {
	t.Helper()
	if testing.Short() {
		t.Skipf("long: make e2e-slow runs it, in about %d s", seconds)
	}
}

// alsoSlow is for a quick test that `make e2e-slow` runs again at its full size. It reports whether this is that run.
func alsoSlow(seconds int) bool { return !testing.Short() }
