package main

import (
	"cmp"
	"fmt"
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
