// Command tiers prints the pattern for `go test -run` of the tests in ./e2e that belong to some tiers.
//
//	tiers long|slow|long-containers|slow-containers|containerd2|raced …
//	tiers draw COUNT SEED
//	tiers skip TURN
//
// draw selects some of the quick and long tests that publish a port, for a run over IPVS. skip selects the tests that a
// turn of CI leaves out, for `go test -skip`.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run(tiers []string) error {
	tests, err := read(os.DirFS("e2e"))
	if err != nil {
		return err
	}
	var names []string
	switch {
	case len(tiers) == 3 && tiers[0] == "draw":
		count, countErr := strconv.ParseUint(tiers[1], 10, 16)
		seed, seedErr := strconv.ParseUint(tiers[2], 10, 64)
		if err := errors.Join(countErr, seedErr); err != nil {
			return err
		}
		names = draw(tests, int(count), seed)
	case len(tiers) == 2 && tiers[0] == "skip":
		turn, err := strconv.Atoi(tiers[1])
		if err != nil || turn < 1 || turn > turns {
			return fmt.Errorf("turn %q: expected 1 to %d", tiers[1], turns)
		}
		names = skippedIn(turn, tests)
	default:
		for _, t := range tests {
			if slices.ContainsFunc(tiers, func(name string) bool { return t.in(tier(name)) }) {
				names = append(names, t.name)
			}
		}
	}
	if len(names) == 0 {
		return fmt.Errorf("%q selects no test", tiers)
	}
	fmt.Printf("^(%s)$\n", strings.Join(names, "|"))
	return nil
}
