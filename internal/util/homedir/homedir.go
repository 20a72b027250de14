// Package homedir expands the ~ at the beginning of a path, for files and shells that do not.
package homedir

import (
	"os"
	"runtime"
	"strings"
)

// Expand replaces a leading ~ by the home directory, which it looks up in the environment env. Windows has it in
// USERPROFILE. Without that variable, or with a user's name after the ~, the path is unchanged.
func Expand(path string, env func(string) (string, bool)) string {
	rest, found := strings.CutPrefix(path, "~")
	if !found || (rest != "" && !os.IsPathSeparator(rest[0])) {
		return path
	}
	name := "HOME"
	if runtime.GOOS == "windows" {
		name = "USERPROFILE"
	}
	if home, ok := env(name); ok {
		return home + rest
	}
	return path
}
