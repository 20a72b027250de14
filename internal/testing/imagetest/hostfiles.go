package imagetest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/lab/labimage"
)

// HostFiles returns a layer with files and directories of this machine, and with the libraries of the programs.
func HostFiles(t testing.TB, paths ...string) (files []labimage.File) {
	t.Helper()
	has := map[string]bool{}
	library := regexp.MustCompile(`(/\S+) \(0x`)
	for ; len(paths) > 0; paths = paths[1:] {
		err := filepath.WalkDir(paths[0], func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || has[path] {
				return err
			}
			data, err := os.ReadFile(path)
			has[path] = true
			files = append(files, labimage.File{Name: path[1:], Mode: 0o755, Data: data})
			if strings.Contains(path, "bin/") {
				needed, _ := exec.Command("ldd", path).Output() // it fails for a static program
				for _, m := range library.FindAllSubmatch(needed, -1) {
					paths = append(paths, string(m[1]))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}
