package main

import (
	"fmt"
	"os"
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
		"func TestA() {}":                                 "quick []}] <nil>",
		"func TestA() { long(t) }":                        "long []}] <nil>",
		"func TestA() { slow(t) }":                        "slow []}] <nil>",
		"func TestA() { slowAlone(t, `why`) }":            "slow []}] <nil>",
		"func TestA() { if alsoSlow() { } }":              "slow []}] <nil>",
		"func TestA() { longContainers(t); alsoRaced() }": "[{TestA long-containers [raced]}] <nil>",

		"func TestA() { faults(t) }; func faults() { long(t) }": "faults: no target runs",
		"func TestA() { if testing.Short() { t.Skip() } }":      "TestA: no target runs",
		"func TestA() { if testsize.Quick() { t.Skip() } }":     "TestA: no target runs",
		"func TestA() { long(t); slow(t) }":                     "once",
	} {
		got := fmt.Sprint(read(fstest.MapFS{"a_test.go": {Data: []byte("package a; " + source)}}))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}
