package imagetest

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// Python returns a layer with Debian's Python and some of its packages, which are patterns within dist-packages.
// A module that needs libraries must come before its package.
func Python(t testing.TB, packages ...string) []labimage.File {
	t.Helper()
	const library = "/usr/lib/python3.*"
	patterns := []string{"/usr/bin/python3", library + "/lib-dynload/_ssl*.so", library + "/lib-dynload/_ctypes.*.so"}
	for _, p := range packages {
		patterns = append(patterns, "/usr/lib/python3/dist-packages/"+p)
	}
	var paths []string
	for _, pattern := range append(patterns, library) {
		matches, _ := filepath.Glob(pattern)
		if matches == nil {
			t.Fatalf("this machine has no %s: the test's make target installs it", pattern)
		}
		paths = append(paths, matches...)
	}
	files := slices.DeleteFunc(HostFiles(t, paths...), func(f labimage.File) bool {
		return strings.Contains(f.Name, "/config-3") || strings.Contains(f.Name, "/test/")
	})
	for _, f := range files {
		if filepath.Ext(f.Name) == ".pyc" {
			clear(f.Data[8:12]) // the time of its source, which is 0 in a layer (PEP 552)
		}
	}
	return files
}
