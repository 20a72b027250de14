package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryTestOfALabHasATarget(t *testing.T) {
	for _, dir := range []string{"e2e", "e2e/vm", "lab", "lab/labtest"} {
		if tests, err := read(os.DirFS("../../../" + dir)); err != nil || len(tests) == 0 {
			t.Errorf("%s: %d tests, %v", dir, len(tests), err)
		}
	}
}

func TestRead(t *testing.T) {
	for source, want := range map[string]string{
		"func TestA() {}; func TestB() { long(t) }":                        "[{TestA quick 0} {TestB long 0}] <nil>",
		"func TestA() { slow(t, 7) }; func TestB() { if alsoSlow(9) { } }": "[{TestA slow 7} {TestB slow 9}] <nil>",

		"func TestA() { faults(t) }; func faults() { long(t) }": "faults: no target runs",
		"func TestA() { if testing.Short() { t.Skip() } }":      "TestA: no target runs",
		"func TestA() { long(t); slow(t, 1) }":                  "once",
		"func TestA() { slow(t, n) }":                           "literal",
	} {
		got := fmt.Sprint(read(fstest.MapFS{"a_test.go": {Data: []byte("package a; " + source)}}))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestSamplesFitTheirTimeAndReachAllTests(t *testing.T) {
	tests := []test{{"long", long, 0}, {"endless", slow, 51}}
	for i := range 20 {
		tests = append(tests, test{fmt.Sprint(i), slow, 30})
	}
	seen := map[string]bool{}
	for seed := range 100 {
		names := sample(tests, fmt.Sprint(seed), 100)
		if again := sample(tests, fmt.Sprint(seed), 100); len(names) != 3 || !slices.Equal(names, again) {
			t.Fatalf("seed %d chooses %v, then %v", seed, names, again)
		}
		for _, name := range names {
			seen[name] = true
		}
	}
	if len(seen) != 20 || seen["long"] || seen["endless"] {
		t.Errorf("the samples have %v", seen)
	}
}
