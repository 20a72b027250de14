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
		"func TestA() {}":                                 "quick [] 0}] <nil>",
		"func TestA() { long(t) }":                        "long [] 0}] <nil>",
		"func TestA() { slow(t, 7) }":                     "slow [] 7}] <nil>",
		"func TestA() { slowAlone(t, 8, `why`) }":         "slow [] 8}] <nil>",
		"func TestA() { if alsoSlow(9) { } }":             "slow [] 9}] <nil>",
		"func TestA() { longContainers(t); alsoRaced() }": "[{TestA a_test.go long-containers [raced] 0}] <nil>",

		"func TestA() { faults(t) }; func faults() { long(t) }": "faults: no target runs",
		"func TestA() { if testing.Short() { t.Skip() } }":      "TestA: no target runs",
		"func TestA() { if testsize.Quick() { t.Skip() } }":     "TestA: no target runs",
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
	tests := []test{{name: "long", tier: long}, {name: "endless", tier: slow, seconds: 51}}
	for i := range 20 {
		tests = append(tests, test{name: fmt.Sprint(i), tier: slow, seconds: 30})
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

func TestTouchedTestsFitTheirTime(t *testing.T) {
	names, leftOut := touched([]test{
		{name: "quick", file: "a", tier: quick},
		{name: "unchanged", file: "b", tier: long},
		{name: "endless", file: "a", tier: slow, seconds: 51},
		{name: "database", file: "a", tier: slowContainers},
		{name: "first", file: "a", tier: slow, seconds: 50},
		{name: "second", file: "a", tier: long},
		{name: "late", file: "a", tier: slow, seconds: 50},
	}, []string{"e2e/a", "b"}, 100)
	const want = "[quick first second] map[slow:[endless late] slow-containers:[database]]"
	if got := fmt.Sprint(names, leftOut); got != want {
		t.Error(got)
	}
}
