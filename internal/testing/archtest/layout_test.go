package archtest

import (
	"slices"
	"strings"
	"testing"
)

// floors lists the folders at the top, from the ground up. ARCHITECTURE.md has a row for each.
var floors = [][]string{
	{"model"},
	{"proto", "ipam"},
	{"internal"},
	{"overlay"},
	{"ingress"},
	{"doctor"},
	{"manager", "agent", "client"},
	{"cmd", "examples", "e2e"},
}

func topFolder(rel string) string {
	folder, _, _ := strings.Cut(rel, "/")
	return folder
}

func floorOf(rel string) int {
	return slices.IndexFunc(floors, func(folders []string) bool { return slices.Contains(folders, topFolder(rel)) })
}

func TestImportsPointDown(t *testing.T) {
	for _, p := range list(t) {
		if floorOf(p.rel()) < 0 {
			t.Errorf("%s has no floor: put it below the folder whose subject it shares", p.ImportPath)
		}
		for _, imp := range p.Imports {
			rel, isOurs := strings.CutPrefix(imp, module+"/")
			if isOurs && topFolder(rel) != topFolder(p.rel()) && floorOf(rel) >= floorOf(p.rel()) {
				t.Errorf("%s imports %s, which is not on a lower floor: move down what both need", p.rel(), rel)
			}
		}
	}
}

// isForTests reports whether only tests need a package. A helper that knows a higher floor stands with its subject.
func isForTests(rel string) bool {
	return within(rel, "internal/testing") || within(rel, "e2e") || strings.HasSuffix(rel, "test")
}

func TestProductUsesNoHelperOfTests(t *testing.T) {
	for _, p := range list(t) {
		if isForTests(p.rel()) {
			continue
		}
		for _, imp := range p.Imports {
			if rel, isOurs := strings.CutPrefix(imp, module+"/"); isOurs && isForTests(rel) {
				t.Errorf("%s imports %s, which is for tests", p.rel(), imp)
			}
		}
	}
}
