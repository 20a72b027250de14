package testenv

import (
	"flag"
	"os"
	"strconv"
)

// SequencesEnv is an environment variable with a factor for the number of sequences, such as SWARMNET_SEQUENCES=100 for a
// night.
const SequencesEnv = "SWARMNET_SEQUENCES"

// Sequences returns the number of sequences for a test with the default n. In a quick run, it is a hundredth of n. The
// tests of a node's own networks and sandboxes run 10,000 in all: most of them test only the state, some an agent with a
// simulated kernel, and some a complete agent on the real one.
func Sequences(n int) int {
	if Quick() {
		return max(1, n/100)
	}
	if times, err := strconv.Atoi(os.Getenv(SequencesEnv)); err == nil && times > 0 {
		n *= times
	}
	return n
}

// DefaultSequences sets the number of checks for every property test (pgregory.net/rapid) of a package, unless -rapid.checks
// is given. TestMain calls it.
func DefaultSequences(n int) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "rapid.checks" })
	if given {
		return
	}
	if err := flag.Set("rapid.checks", strconv.Itoa(Sequences(n))); err != nil {
		panic(err) // the package has no property test
	}
}
