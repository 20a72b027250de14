package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// A test is quick, and part of `make e2e`, unless it names another tier by one of these functions.
// internal/testing/tiers finds the calls in the source, so they must be in the test's own function.

// long gives the test to `make e2e SUITE=long`, which .ci/run runs in turns.
func long(t *testing.T) {
	t.Helper()
	leaveTo(t, "long")
}

// slow gives the test to `make e2e SUITE=slow`, and runs it beside the others.
func slow(t *testing.T) {
	t.Helper()
	leaveTo(t, "slow")
	t.Parallel()
}

// slowAlone is slow for a test that needs the machine to itself.
func slowAlone(t *testing.T, reason string) {
	t.Helper()
	leaveTo(t, "slow")
	t.Log("alone, because", reason)
}

// alsoSlow is for a quick test that `make e2e SUITE=slow` runs again at its full size. It reports whether this is that run.
func alsoSlow() bool { return !testenv.Quick() }

// longContainers gives a test with containers to `make e2e SUITE=long-containers`, which .ci/run runs in turns.
func longContainers(t *testing.T) {
	t.Helper()
	leaveTo(t, "long-containers")
}

// slowContainers gives a test with containers to `make e2e SUITE=slow-containers`.
func slowContainers(t *testing.T) {
	t.Helper()
	leaveTo(t, "slow-containers")
}

// alsoOnContainerd2 has `make e2e SUITE=containerd2` and `make e2e SUITE=crun` run the test again.
func alsoOnContainerd2() {}

// alsoRaced has `make e2e SUITE=raced` run the test on daemons with the race detector. Each run of .ci/run has that
// suite, and leaves the test out of its own tier.
func alsoRaced() {}

func leaveTo(t *testing.T, suite string) {
	t.Helper()
	if testenv.Quick() {
		t.Skipf("long: make e2e SUITE=%s runs it", suite)
	}
}
