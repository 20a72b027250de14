// Command tiers selects tests. It prints the pattern for `go test -run` of some tests in ./e2e, or names slow steps.
//
//	tiers long|slow|long-containers|slow-containers|containerd2|raced
//	tiers [-seed TEXT] [-seconds N] sample   a part of the slow tests that depends only on the seed
//	.ci/changed | tiers [-seconds N] touched the tests in changed files; it prints nothing if there are none
//	.ci/changed | tiers steps                the slow steps that the changes can break
//
// Standard error says what is left out.
package main

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

func main() {
	seed := flag.String("seed", "", "chooses the sample")
	seconds := flag.Int("seconds", 180, "sum of the durations of the sample, or of the touched tests")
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
	switch which {
	case "steps":
		return printSteps(tests)
	case "touched":
		return printTouched(tests, seconds)
	}
	var names []string
	for _, t := range tests {
		if t.in(tier(which)) {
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
	printPattern(names)
	return nil
}

func printPattern(names []string) { fmt.Printf("^(%s)$\n", strings.Join(names, "|")) }

func changedFiles() ([]string, error) {
	list, err := io.ReadAll(os.Stdin)
	return strings.Split(string(list), "\n"), err
}

func printTouched(tests []test, seconds int) error {
	files, err := changedFiles()
	if err != nil {
		return err
	}
	names, leftOut := touched(tests, files, seconds)
	for _, which := range slices.Sorted(maps.Keys(leftOut)) {
		fmt.Fprintf(os.Stderr, "LEFT OUT for lack of time (%s): %s\n", which, strings.Join(leftOut[which], " "))
	}
	if len(names) > 0 {
		fmt.Fprintln(os.Stderr, "tests in changed files:", strings.Join(names, " "))
		printPattern(names)
	}
	return nil
}

func printSteps(tests []test) error {
	files, err := changedFiles()
	if err != nil {
		return err
	}
	for _, s := range steps {
		runs, why := s.selected(files, tests)
		verdict := "LEFT OUT"
		if runs {
			verdict = "runs"
			fmt.Println(s.target)
		}
		fmt.Fprintf(os.Stderr, "%-8s  %-15s  %s\n", verdict, s.target, why)
	}
	return nil
}
