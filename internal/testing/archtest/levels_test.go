package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/version"
)

// knowOldLevels lists the files and functions outside manager/state that may use the levels up to version.MinLevel.
var knowOldLevels = map[string]string{
	"model/level.go":                               "Apply asks for the level that a task needs",
	"model/balancing.go:CannotBalance":             "Apply calls it",
	"model/cluster.go:Awaits":                      "Apply calls it",
	"model/placement.go:hasArch":                   "Apply calls it",
	"agent/executor/process/direct.go:inheritable": "it sorts a task's settings by their age, and asks no daemon's level",
}

// oldRules are the methods that answer by a level up to version.MinLevel.
var oldRules = []string{"AgentLevel", "Decides", "Prepares", "CheckPlaceholders"}

// knowUnimplemented lists the functions that may test an error for UNIMPLEMENTED.
var knowUnimplemented = map[string]string{
	"client/ops/errors.go:Message":                      "it words the refusal",
	"agent/executor/containerd/engine.go:ofSnapshotter": "the error is containerd's",
}

func TestOnlyTheReplayKnowsOldLevels(t *testing.T) {
	pkgs := list(t)
	names := slices.Concat(oldRules, oldLevelNames(t, pkgs))
	inspectProduct(t, pkgs, knowOldLevels, func(at token.Position, n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			if slices.Contains(names, n.Name) {
				t.Errorf("%s: %s: all daemons have version.MinLevel, so delete this decision", at, n.Name)
			}
		case *ast.BinaryExpr:
			// Level 0 means that there is no cluster yet, or no assignments.
			if number := intOf(n.Y); isFeatureLevel(n.X) && number > 0 {
				t.Errorf("%s: level %d is compared by number: name it in level.go, if it is above version.MinLevel", at, number)
			}
		}
		return true
	})
}

func TestNothingFallsBackOnUnimplemented(t *testing.T) {
	inspectProduct(t, list(t), knowUnimplemented, func(at token.Position, n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr: // a server may answer with that code
			return len(n.Args) < 2 || nameOf(n.Args[0]) != "Unimplemented" || !strings.HasPrefix(nameOf(n.Fun), "Error")
		case *ast.SelectorExpr:
			if n.Sel.Name == "Unimplemented" {
				t.Errorf("%s: a new method needs a feature level, and no fallback: see internal/spec/speclevel", at)
			}
		}
		return true
	})
}

// oldLevelNames returns the constants of package model that name a level up to version.MinLevel.
func oldLevelNames(t *testing.T, pkgs []pkg) (names []string) {
	model := pkgs[slices.IndexFunc(pkgs, func(p pkg) bool { return p.rel() == "model" })]
	for _, name := range model.GoFiles {
		for n := range ast.Preorder(parse(t, token.NewFileSet(), model, name)) {
			spec, ok := n.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 || !strings.HasSuffix(spec.Names[0].Name, "Level") {
				continue
			}
			if level := intOf(spec.Values[0]); level > 0 && level <= version.MinLevel {
				names = append(names, spec.Names[0].Name)
			}
		}
	}
	if len(names) == 0 {
		t.Fatal("package model names no old level")
	}
	return names
}

// inspectProduct visits the functions of the product outside manager/state, except for the listed FILE and FILE:FUNC.
func inspectProduct(t *testing.T, pkgs []pkg, except map[string]string, visit func(token.Position, ast.Node) bool) {
	fset := token.NewFileSet()
	for _, p := range pkgs {
		if p.rel() == "manager/state" || within(p.rel(), "internal/testing") {
			continue
		}
		for _, name := range p.GoFiles {
			file := path.Join(p.rel(), name)
			if except[file] != "" || strings.HasSuffix(name, ".pb.go") {
				continue
			}
			for _, decl := range parse(t, fset, p, name).Decls {
				f, isFunc := decl.(*ast.FuncDecl)
				definesLevels := !isFunc && p.rel() == "model"
				if definesLevels || isFunc && except[file+":"+f.Name.Name] != "" {
					continue
				}
				ast.Inspect(decl, func(n ast.Node) bool { return n != nil && visit(fset.Position(n.Pos()), n) })
			}
		}
	}
}

func parse(t *testing.T, fset *token.FileSet, p pkg, name string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// isFeatureLevel reports whether an expression reads the level of a cluster or a node.
func isFeatureLevel(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		return nameOf(call.Fun) == "Level" || strings.HasSuffix(nameOf(call.Fun), "FeatureLevel")
	}
	return strings.HasSuffix(nameOf(e), "FeatureLevel")
}

// nameOf returns the last name of a selector, or "".
func nameOf(e ast.Expr) string {
	if sel, ok := e.(*ast.SelectorExpr); ok {
		return sel.Sel.Name
	}
	return ""
}

// intOf returns the value of an integer literal, or 0.
func intOf(e ast.Expr) (n int) {
	if lit, ok := e.(*ast.BasicLit); ok {
		n, _ = strconv.Atoi(lit.Value)
	}
	return n
}
