package imagetest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// HostFiles is ReadHostFiles for a test.
func HostFiles(t testing.TB, paths ...string) []labimage.File {
	t.Helper()
	files, err := ReadHostFiles(paths...)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// ReadHostFiles returns a layer with files and directories of this machine. It adds the libraries that the programs
// need, and that the modules need which paths names one by one. Links become copies, or are left out if they dangle.
func ReadHostFiles(paths ...string) (files []labimage.File, err error) {
	has := map[string]bool{}
	library := regexp.MustCompile(`(/\S+) \(0x`)
	for ; len(paths) > 0; paths = paths[1:] {
		err := filepath.WalkDir(paths[0], func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || has[path] {
				return err
			}
			has[path] = true
			switch target, err := os.Stat(path); {
			case err != nil && path != paths[0]:
				return nil
			case err == nil && target.IsDir():
				paths = append(paths, path+"/")
				return nil
			}
			data, err := os.ReadFile(path)
			files = append(files, labimage.File{Name: path[1:], Mode: 0o755, Data: data})
			if strings.Contains(path, "bin/") || path == paths[0] && strings.HasSuffix(path, ".so") {
				needed, _ := exec.Command("ldd", path).Output() // it fails for a static program
				for _, m := range library.FindAllSubmatch(needed, -1) {
					paths = append(paths, string(m[1]))
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
