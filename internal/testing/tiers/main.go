// Command tiers prints the pattern for `go test -run` that selects one tier of the tests in ./e2e.
//
//	tiers long|slow
//	tiers [-seed TEXT] [-seconds N] sample
//
// A sample is a part of the slow tests that depends only on the seed.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	seed := flag.String("seed", "", "chooses the sample")
	seconds := flag.Int("seconds", 180, "sum of the durations in the sample")
	flag.Parse()
	if err := run(flag.Arg(0), *seed, *seconds); err != nil {
		fmt.Fprintln(os.Stderr, "tiers:", err)
		os.Exit(1)
	}
}

func run(which, seed string, seconds int) error {
	tests, err := read(os.DirFS("e2e"))
	if err != nil {
		return err
	}
	var names []string
	for _, t := range tests {
		if t.tier == tier(which) {
			names = append(names, t.name)
		}
	}
	if which == "sample" {
		names = sample(tests, seed, seconds)
		fmt.Fprintln(os.Stderr, "sample:", strings.Join(names, " "))
	}
	if len(names) == 0 {
		return fmt.Errorf("%q selects no test", which)
	}
	fmt.Printf("^(%s)$\n", strings.Join(names, "|"))
	return nil
}
