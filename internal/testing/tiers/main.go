// Command tiers prints the pattern for `go test -run` of the tests in ./e2e that belong to some tiers.
//
//	tiers long|slow|long-containers|slow-containers|containerd2|raced …
package main

import (
	"fmt"
	"os"
	"slices"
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
	for _, t := range tests {
		if slices.ContainsFunc(tiers, func(name string) bool { return t.in(tier(name)) }) {
			names = append(names, t.name)
		}
	}
	if len(names) == 0 {
		return fmt.Errorf("%q selects no test", tiers)
	}
	fmt.Printf("^(%s)$\n", strings.Join(names, "|"))
	return nil
}
