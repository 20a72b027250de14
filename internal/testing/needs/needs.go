// Package needs skips tests whose programs are not installed.
package needs

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// Message begins the message of such a skip. The report of `make test` lists these tests for `make test-extra`.
const Message = "needs the program "

// Programs skips the test unless all programs are in PATH. A program with an absolute path must be in PATH by its name
// too, because `make test` hides undeclared programs that way.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		for _, file := range []string{name, filepath.Base(name)} {
			if _, err := exec.LookPath(file); err != nil {
				t.Skip(Message + filepath.Base(name))
			}
		}
	}
}
