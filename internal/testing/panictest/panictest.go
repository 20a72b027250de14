// Package panictest fails tests in which the product recovers from a panic. labtest does the same for daemons.
package panictest

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"

	"github.com/swarmnet/swarmnet/internal/util/panics"
)

var expected atomic.Uint64

// Main runs the tests and returns their exit status. It fails them for panics that no test expects.
func Main(m interface{ Run() int }) int {
	code := m.Run()
	if n := panics.Count() - expected.Load(); n > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: %d unexpected panics; see %q in the tests' logs\n", n, panics.Message)
		return 1
	}
	return code
}

// Expect checks that the product recovers from n panics until the test ends. The test must not be parallel.
func Expect(t *testing.T, n uint64) {
	before := panics.Count()
	t.Cleanup(func() {
		got := panics.Count() - before
		expected.Add(got)
		if got != n {
			t.Errorf("recovered from %d panics, want %d", got, n)
		}
	})
}
