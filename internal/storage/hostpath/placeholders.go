package hostpath

import (
	"os"
	"slices"
)

// hasOnlyPlaceholders reports whether a directory has entries, but only such as make a repository keep it. A fresh
// checkout has those in place of its data.
func hasOnlyPlaceholders(dir string) bool {
	placeholders := []string{".gitkeep", ".gitignore", ".keep", ".empty", ".placeholder"}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() { // opening a pipe would block
		return false
	}
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	names, err := f.Readdirnames(len(placeholders) + 1)
	return err == nil && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(placeholders, name) })
}
