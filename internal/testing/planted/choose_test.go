package main

import "testing"

func TestChangesSelectBugs(t *testing.T) {
	all := []Bug{{File: "a/code.go", Test: Test{Pkg: "b"}}}
	for file, want := range map[string]int{
		"a/other.go": 1, "b/b_test.go": 1, "b/testdata/x/script.txt": 1, "a/below/code.go": 0, "a/DESIGN.md": 0, "": 0,
	} {
		if got := affected(all, []string{file}); len(got) != want {
			t.Errorf("%q selects %v", file, got)
		}
	}
}
