package process

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

// findTimeout is the time in which the file system of a program's directory must answer.
const findTimeout = 4 * time.Second

// LacksProgram reports whether it is certain that this node has no program for the command of a task without an image.
// It starts nothing. The task must have a command.
func LacksProgram(t swarmnet.TaskSpec) bool {
	mayProvide := func(s swarmnet.SecretRef) bool {
		setsPath := s.Env == "PATH"
		isProgram := s.Mode&0o111 != 0 && filepath.Base(s.Target) == filepath.Base(t.Command[0])
		return setsPath || isProgram
	}
	if slices.ContainsFunc(t.Secrets, mayProvide) {
		return false
	}
	for _, path := range programPaths(t) {
		if mayBeProgram(path) {
			return false
		}
		for _, m := range t.Mounts {
			below, err := filepath.Rel(m.Target, path)
			bound := m.Type == swarmnet.MountBind && err == nil && filepath.IsLocal(below)
			if bound && mayBeProgram(filepath.Join(m.Source, below)) {
				return false
			}
		}
	}
	return true
}

// programPaths returns the paths that lookup tries, as the task sees them.
func programPaths(t swarmnet.TaskSpec) (paths []string) {
	name := t.Command[0]
	if filepath.IsAbs(name) {
		return []string{name}
	}
	if strings.Contains(name, "/") {
		return []string{filepath.Join("/", t.Dir, name)}
	}
	for _, variable := range environment(t.Env, "") {
		if list, ok := strings.CutPrefix(variable, "PATH="); ok {
			for _, dir := range filepath.SplitList(list) {
				paths = append(paths, filepath.Join("/", dir, name))
			}
		}
	}
	return paths
}

// mayBeProgram accepts any symbolic link, because its target may be in a mount of the task.
func mayBeProgram(path string) bool {
	isTemplate := strings.Contains(path, "{{")
	if isTemplate || hang.Check(findTimeout, path) != nil {
		return true
	}
	info, err := os.Lstat(path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
	}
	return !info.IsDir() && info.Mode()&0o111 != 0
}
