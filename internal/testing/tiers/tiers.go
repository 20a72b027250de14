package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

type tier string

const (
	quick tier = "quick"
	long  tier = "long"
	slow  tier = "slow"
)

// markers are the functions by which a test names its tier.
var markers = map[string]tier{"long": long, "slow": slow, "alsoSlow": slow}

type test struct {
	name    string
	tier    tier
	seconds int // of a slow test
}

// read returns the tests of a package. It fails if -short could skip a test that no other target runs.
func read(dir fs.FS) ([]test, error) {
	files, err := fs.Glob(dir, "*_test.go")
	if err != nil {
		return nil, err
	}
	var tests []test
	for _, name := range files {
		source, err := fs.ReadFile(dir, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			// needContainers checks by itself that a target selects the test's name.
			if !ok || markers[f.Name.Name] != "" || f.Name.Name == "needContainers" {
				continue
			}
			t, err := classify(f)
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", name, t.name, err)
			}
			if strings.HasPrefix(t.name, "Test") {
				tests = append(tests, t)
			}
		}
	}
	return tests, nil
}

func classify(f *ast.FuncDecl) (test, error) {
	t := test{name: f.Name.Name, tier: quick}
	for node := range ast.Preorder(f) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		called := types.ExprString(call.Fun)
		switch {
		case called == "testing.Short":
			return t, errors.New("no target runs what testing.Short leaves out: call long, slow or alsoSlow")
		case markers[called] == "":
			continue
		case !strings.HasPrefix(t.name, "Test"):
			return t, fmt.Errorf("no target runs the callers of this helper: call %s in each test", called)
		case t.tier != quick:
			return t, errors.New("a test names its tier once")
		}
		t.tier = markers[called]
		if t.tier == slow {
			seconds, err := strconv.Atoi(types.ExprString(call.Args[len(call.Args)-1]))
			if err != nil {
				return t, errors.New("the seconds of a slow test must be a literal number")
			}
			t.seconds = seconds
		}
	}
	return t, nil
}

// sample returns slow tests whose durations add up to seconds at most. It takes none that needs more than half of
// that, because the tests run in parallel and the longest one decides.
func sample(tests []test, seed string, seconds int) (names []string) {
	rank := func(t test) []byte {
		sum := sha256.Sum256([]byte(seed + t.name))
		return sum[:]
	}
	byRank := func(a, b test) int { return bytes.Compare(rank(a), rank(b)) }
	left := seconds
	for _, t := range slices.SortedFunc(slices.Values(tests), byRank) {
		if t.tier == slow && t.seconds <= min(left, seconds/2) {
			names = append(names, t.name)
			left -= t.seconds
		}
	}
	return names
}
