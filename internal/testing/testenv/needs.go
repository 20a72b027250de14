package testenv

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// NeedsMessage begins the message of such a skip. The report of `make test` lists these tests for `make test-extra`.
const NeedsMessage = "needs the program "

// NeedsPrograms skips the test unless all programs are in PATH. A program with an absolute path must be in PATH by its name
// too, because `make test` hides undeclared programs that way.
func NeedsPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		for _, file := range []string{name, filepath.Base(name)} {
			if _, err := exec.LookPath(file); err != nil {
				t.Skip(NeedsMessage + filepath.Base(name))
			}
		}
	}
}
