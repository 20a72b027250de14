package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

type tier string

const (
	quick          tier = "quick"
	long           tier = "long"
	slow           tier = "slow"
	longContainers tier = "long-containers"
	slowContainers tier = "slow-containers"
	containerd2    tier = "containerd2"
	raced          tier = "raced"
)

// markers are the functions by which a test names its tier.
var markers = map[string]tier{
	"long":           long,
	"slow":           slow,
	"slowAlone":      slow,
	"alsoSlow":       slow,
	"longContainers": longContainers,
	"slowContainers": slowContainers,
}

// repeaters are the functions by which a test names a tier that runs it again.
var repeaters = map[string]tier{"alsoOnContainerd2": containerd2, "alsoRaced": raced}

// mayAskQuick are the only functions that may call testenv.Quick.
var mayAskQuick = []string{"leaveTo", "alsoSlow", "needContainers"}

type test struct {
	name  string
	tier  tier
	again []tier
	// publishes is set if its own source publishes a port.
	publishes bool
	// needsRelease is set if it runs an earlier release.
	needsRelease bool
}

var publishesPort = regexp.MustCompile(`[ "]-p[ "]|--publish|ports:|createWeb|createWhoami`)

// draw returns the names of up to count quick or long tests that publish a port. The seed decides which.
func draw(tests []test, count int, seed uint64) (names []string) {
	for _, t := range tests {
		if t.publishes && (t.tier == quick || t.tier == long) {
			names = append(names, t.name)
		}
	}
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names[:min(count, len(names))]
}

const (
	turns       = 4 // as in .ci/run
	releaseTurn = 1 // in the other turns, .ci/e2e builds no release
)

// skippedIn returns the names of the tests that a turn leaves out. The tests of each tier are dealt out in the order
// of their files, so each turn gets a share of each subject. The raced tests have no turn, because each run has them.
func skippedIn(turn int, tests []test) (names []string) {
	dealt := map[tier]int{}
	for _, t := range tests {
		var own int
		switch {
		case t.in(raced):
		case t.needsRelease:
			own = releaseTurn
		default:
			own = dealt[t.tier]%turns + 1
			dealt[t.tier]++
		}
		if own != turn {
			names = append(names, t.name)
		}
	}
	return names
}

func (t test) in(which tier) bool { return t.tier == which || slices.Contains(t.again, which) }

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
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || slices.Contains(mayAskQuick, f.Name.Name) {
				continue
			}
			t, err := classify(f)
			if err != nil {
				return nil, fmt.Errorf("%s: %s: %w", name, t.name, err)
			}
			if strings.HasPrefix(t.name, "Test") {
				t.publishes = publishesPort.Match(source[positions.Position(f.Pos()).Offset:positions.Position(f.End()).Offset])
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
		case called == "testing.Short" || called == "testenv.Quick":
			return t, fmt.Errorf("no target runs what %s leaves out: call long, slow or alsoSlow", called)
		case markers[called] == "" && repeaters[called] == "" && called != "releasedProgram":
			continue
		case !strings.HasPrefix(t.name, "Test"):
			return t, fmt.Errorf("no target runs the callers of this helper: call %s in each test", called)
		case called == "releasedProgram":
			t.needsRelease = true
			continue
		case repeaters[called] != "":
			t.again = append(t.again, repeaters[called])
			continue
		case t.tier != quick:
			return t, errors.New("a test names its tier once")
		}
		t.tier = markers[called]
	}
	return t, nil
}
