package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testsize"
)

// A test is quick, and part of `make e2e`, unless it names another tier by one of these functions.
// internal/testing/tiers finds the calls in the source, so they must be in the test's own function.

// long gives the test to `make e2e-long`, which is part of .ci/run.
func long(t *testing.T) {
	t.Helper()
	leaveTo(t, "e2e-long")
}

// slow gives the test to `make e2e-slow`, and runs it beside the others. seconds is its approximate duration, by which
// `make e2e-sample` and `make check` fill their time.
func slow(t *testing.T, seconds int) {
	t.Helper()
	leaveTo(t, "e2e-slow")
	t.Parallel()
}

// slowAlone is slow for a test that needs the machine to itself.
func slowAlone(t *testing.T, seconds int, reason string) {
	t.Helper()
	leaveTo(t, "e2e-slow")
	t.Log("alone, because", reason)
}

// alsoSlow is for a quick test that `make e2e-slow` runs again at its full size. It reports whether this is that run.
func alsoSlow(seconds int) bool { return !testsize.Quick() }

// longContainers gives a test with containers to `make e2e-containers`, which is part of .ci/run.
func longContainers(t *testing.T) {
	t.Helper()
	leaveTo(t, "e2e-containers")
}

// slowContainers gives a test with containers to `make e2e-databases`.
func slowContainers(t *testing.T) {
	t.Helper()
	leaveTo(t, "e2e-databases")
}

// alsoOnContainerd2 has `make e2e-containerd2` and `make e2e-crun` run the test again.
func alsoOnContainerd2() {}

// alsoWithNewSeeds has `make e2e-slow` run a long test again.
func alsoWithNewSeeds() {}

// alsoRaced has `make e2e-race` run the test again, on daemons with the race detector.
func alsoRaced() {}

func leaveTo(t *testing.T, target string) {
	t.Helper()
	if testsize.Quick() {
		t.Skipf("long: make %s runs it", target)
	}
}
