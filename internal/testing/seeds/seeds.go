// Package seeds gives random tests their seeds. They begin at 0, so that the quick tests repeat themselves. The slow
// targets set SWARMNET_SEED, so that each run explores others. Every test program that imports this package takes
//
//	-first 1234 -seeds 1
package seeds

import (
	"cmp"
	"flag"
	"os"
	"strconv"
	"testing"
)

var (
	first = flag.String("first", "", "the first seed of each random test, in place of SWARMNET_SEED")
	count = flag.Uint("seeds", 0, "the number of seeds of each random test; 0 leaves it to the test")
)

// First returns the seed of a test that takes one, and logs it.
func First(t testing.TB) uint64 {
	t.Helper()
	// Go's test cache notices only the variables that a running test reads, so this is not the default of the flag.
	text := cmp.Or(*first, os.Getenv("SWARMNET_SEED"), "0")
	seed, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		t.Fatalf("seed %q: expected a number", text)
	}
	t.Logf("SEED=%d", seed)
	return seed
}

// Take returns consecutive seeds from First on: n of them, unless -seeds is given.
func Take(t testing.TB, n int) []uint64 {
	t.Helper()
	from := First(t)
	all := make([]uint64, cmp.Or(int(*count), n))
	for i := range all {
		all[i] = from + uint64(i)
	}
	return all
}
