package specflags

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// fieldsRead returns the fields of the vocabulary that some packages read, as TYPE.FIELD. Their tests do not count.
func fieldsRead(t *testing.T, pattern string) map[string]bool {
	type listed struct {
		ImportPath, Dir, Export string
		GoFiles                 []string
		DepOnly                 bool
	}
	list := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles,DepOnly", pattern)
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	packages := map[string]listed{}
	for in := json.NewDecoder(bytes.NewReader(out)); in.More(); {
		var p listed
		if err := in.Decode(&p); err != nil {
			t.Fatal(err)
		}
		packages[p.ImportPath] = p
	}
	fset := token.NewFileSet()
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(packages[path].Export)
	})}
	vocabulary, err := config.Importer.Import(leaves[0].owner.PkgPath())
	if err != nil {
		t.Fatal(err)
	}
	names, read := fieldNames(vocabulary), map[string]bool{}
	for _, p := range packages {
		if p.DepOnly {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
		if _, err := config.Check(p.ImportPath, fset, files, info); err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			dropWrites(file, info)
		}
		for _, selection := range info.Selections {
			read[names[selection.Obj()]] = true
		}
	}
	return read
}

// fieldNames returns TYPE.FIELD for each field of a package's structs.
func fieldNames(p *types.Package) map[types.Object]string {
	names := map[types.Object]string{}
	for _, name := range p.Scope().Names() {
		typeName, ok := p.Scope().Lookup(name).(*types.TypeName)
		if !ok {
			continue
		}
		if s, ok := typeName.Type().Underlying().(*types.Struct); ok {
			for f := range s.Fields() {
				names[f] = name + "." + f.Name()
			}
		}
	}
	return names
}

// dropWrites removes the selections that a file assigns to.
func dropWrites(file *ast.File, info *types.Info) {
	for n := range ast.Preorder(file) {
		if assignment, ok := n.(*ast.AssignStmt); ok {
			for _, left := range assignment.Lhs {
				if selector, ok := left.(*ast.SelectorExpr); ok {
					delete(info.Selections, selector)
				}
			}
		}
	}
}
