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
	for _, dir := range []string{"e2e", "e2e/vm", "internal/lab", "internal/lab/labtest"} {
		if tests, err := read(os.DirFS("../../../" + dir)); err != nil || len(tests) == 0 {
			t.Errorf("%s: %d tests, %v", dir, len(tests), err)
		}
	}
}

func TestRead(t *testing.T) {
	for source, want := range map[string]string{
		"func TestA() {}":                                 "quick [] false false}] <nil>",
		"func TestA() { long(t) }":                        "long [] false false}] <nil>",
		"func TestA() { slow(t) }":                        "slow [] false false}] <nil>",
		"func TestA() { slowAlone(t, `why`) }":            "slow [] false false}] <nil>",
		"func TestA() { if alsoSlow() { } }":              "slow [] false false}] <nil>",
		"func TestA() { longContainers(t); alsoRaced() }": "[{TestA long-containers [raced] false false}] <nil>",

		"func TestA() { faults(t) }; func faults() { long(t) }": "faults: no target runs",
		"func TestA() { if testing.Short() { t.Skip() } }":      "TestA: no target runs",
		"func TestA() { if testenv.Quick() { t.Skip() } }":      "TestA: no target runs",
		"func old() { releasedProgram(t, `X`) }":                "old: no target runs",
		"func TestA() { long(t); slow(t) }":                     "once",
	} {
		got := fmt.Sprint(read(fstest.MapFS{"a_test.go": {Data: []byte("package a; " + source)}}))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestDraw(t *testing.T) {
	tests, err := read(fstest.MapFS{"a_test.go": {Data: []byte(`package a
func TestA() { c.must("run", "-p", "80") }
func TestB() { long(t); c.createWeb() }
func TestC() { c.sh("swarmnet service create --publish 80") }
func TestSlow() { slow(t); c.createWeb() }
func TestWithoutPorts() { c.sh("swarmnet ps") }`)}})
	if all := slices.Sorted(slices.Values(draw(tests, 9, 0))); fmt.Sprint(all, err) != "[TestA TestB TestC] <nil>" {
		t.Errorf("got %v, %v", all, err)
	}
	drawn := map[string]bool{}
	for seed := range uint64(30) {
		names := draw(tests, 1, seed)
		if len(names) != 1 || !slices.Equal(names, draw(tests, 1, seed)) {
			t.Fatalf("seed %d draws %v, and then others", seed, names)
		}
		drawn[names[0]] = true
	}
	if len(drawn) != 3 {
		t.Errorf("the seeds draw only %v", drawn)
	}
}

func TestEachTestIsRacedOrHasOneTurn(t *testing.T) {
	tests, err := read(os.DirFS("../../../e2e"))
	if err != nil {
		t.Fatal(err)
	}
	turnsOf := map[string][]int{}
	for turn := 1; turn <= turns; turn++ {
		skipped := skippedIn(turn, tests)
		for _, test := range tests {
			if !slices.Contains(skipped, test.name) {
				turnsOf[test.name] = append(turnsOf[test.name], turn)
			}
		}
	}
	for _, test := range tests {
		got := turnsOf[test.name]
		switch {
		case test.in(raced):
			if len(got) != 0 {
				t.Errorf("%s runs raced, and again in the turns %v", test.name, got)
			}
		case len(got) != 1:
			t.Errorf("%s has the turns %v, want one", test.name, got)
		case test.needsRelease && got[0] != releaseTurn:
			t.Errorf("%s has turn %d, which builds no release", test.name, got[0])
		}
	}
}
