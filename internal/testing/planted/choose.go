package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// choose returns the bugs whose name has one of the prefixes, if there are any, and whose name or test matches pattern.
func choose(all []Bug, prefixes []string, pattern string) (out []Bug, err error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	for _, b := range all {
		begins := func(prefix string) bool { return strings.HasPrefix(b.Name, prefix) }
		named := len(prefixes) == 0 || slices.ContainsFunc(prefixes, begins)
		matches := wanted.MatchString(b.Name) || wanted.MatchString(b.Test.Run)
		if named && matches {
			out = append(out, b)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no bug is called %s", cmp.Or(strings.Join(prefixes, " or "), pattern))
	}
	return out, nil
}

// affected returns the bugs that have one of the files in their package, or in that of their test.
func affected(all []Bug, files []string) (out []Bug) {
	packages := map[string]bool{}
	for _, file := range files {
		if owner, _, isData := strings.Cut(file, "/testdata/"); isData {
			packages[owner] = true
		} else if strings.HasSuffix(file, ".go") {
			packages[path.Dir(file)] = true
		}
	}
	for _, b := range all {
		if packages[path.Dir(b.File)] || packages[path.Clean(b.Test.Pkg)] {
			out = append(out, b)
		}
	}
	return out
}
