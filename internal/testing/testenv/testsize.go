// Package testenv tells tests how much work they may do, and skips those whose programs are not installed. Slow work is
// opt-in, so that a plain `go test ./...` is quick:
//
//	go test                 the quick tests, without those that call Heavy
//	go test -short -run .   the quick tests and the heavy ones, as in CI
//	go test -run .          all tests at their full size
package testenv

import (
	"flag"
	"testing"
)

// Quick reports whether a test must keep to its quick part, or be skipped if it has none. A test runs in full only if
// -run has selected it and -short is not given.
func Quick() bool { return testing.Short() || !Selected() }

// Selected reports whether -run is given. The flags must have been parsed.
func Selected() bool { return flag.Lookup("test.run").Value.String() != "" }

// HeavyMessage is the message of a skip by Heavy. The report of `make test` lists these tests for `make test-extra`.
const HeavyMessage = "takes seconds of CPU time: -run selects it"

// Heavy skips a test unless -run has selected it. It is for the few tests whose quick part still takes seconds.
func Heavy(t testing.TB) {
	t.Helper()
	if !Selected() {
		t.Skip(HeavyMessage)
	}
}
