package archtest

import (
	"slices"
	"strings"
	"testing"
)

// subjects lists the entries of internal/. ARCHITECTURE.md has a row for each.
var subjects = strings.Fields("diagnose docker gen linux network ops rpc spec storage testing timing util version")

func TestInternalIsGroupedBySubject(t *testing.T) {
	for _, p := range list(t) {
		parts := strings.Split(p.rel(), "/")
		if parts[0] == "internal" && !slices.Contains(subjects, parts[1]) {
			t.Errorf("%s has no subject: put it into one of %v, or below its only user", p.rel(), subjects)
		}
	}
}

func TestProductUsesNoHelperOfTests(t *testing.T) {
	const helpers = "internal/testing"
	for _, p := range list(t) {
		if within(p.rel(), helpers) || within(p.rel(), "bench") || within(p.rel(), "e2e") || p.rel() == "lab/labtest" {
			continue
		}
		for _, imp := range p.Imports {
			if pathWithin(imp, module+"/"+helpers) {
				t.Errorf("%s imports %s, which is for tests", p.rel(), imp)
			}
		}
	}
}
