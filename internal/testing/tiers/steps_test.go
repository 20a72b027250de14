package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestChangesSelectSteps(t *testing.T) {
	const always = "e2e-slow test-seeds e2e-windows planted"
	tests := []test{{file: "postgres_test.go", tier: slowContainers}, {file: "run_test.go", tier: quick}}
	for file, want := range map[string]string{
		"":                           "",
		"cli/help.go":                always,
		"ingress.go":                 always,
		"e2e/run_test.go":            always,
		"e2e/postgres_test.go":       always + " e2e-databases",
		"manager/scheduler/new.go":   always + " e2e-databases e2e-year",
		"internal/a/b/kernel/c/d.go": always + " test-race-full e2e-vm-long e2e-vm-datapath e2e-kernels e2e-arm64",
		".ci/run":                    always + " test-fresh",
	} {
		var got []string
		for _, s := range steps {
			if runs, _ := s.selected([]string{file}, tests); runs {
				got = append(got, s.target)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q selects %v, want %s", file, got, want)
		}
	}
}

// After a rename, a stale pattern would leave its step out for good.
func TestEveryPatternMatchesAFile(t *testing.T) {
	for _, s := range steps {
		for _, a := range s.areas {
			for pattern := range strings.FieldsSeq(a.patterns) {
				if found, err := filepath.Glob("../../../" + pattern); len(found) == 0 {
					t.Errorf("%s: %s matches nothing (%v)", s.target, pattern, err)
				}
			}
		}
	}
}

func TestTheTableHasEverySlowStep(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	var run, listed []string
	for _, m := range regexp.MustCompile(`(?m)^ +ifSelected .*make -k (\S+)`).FindAllSubmatch(script, -1) {
		run = append(run, string(m[1]))
	}
	for _, s := range steps {
		listed = append(listed, s.target)
	}
	slices.Sort(run)
	slices.Sort(listed)
	if !slices.Equal(run, listed) {
		t.Errorf(".ci/run has %v, and the table %v", run, listed)
	}
}
