package cgroup

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// systemd before version 254 starts the daemon in the unit's own cgroup, which the kernel refuses while that passes
// controllers on. They can only be disabled from the leaves upwards, and each group then forgets its limits. So each
// keeps them in an extended attribute until the next daemon runs.
const savedAttribute = "user.swarmnet.saved"

const subtreeControl = "cgroup.subtree_control"

// limitFiles are the settings that are saved.
var limitFiles = strings.Fields(`cpu.max cpu.weight cpuset.cpus cpuset.mems io.max io.weight memory.high memory.low
	memory.max memory.min memory.oom.group memory.swap.max pids.max`)

// saved has the contents of a group's files by their names.
type saved map[string]string

// LosesControllers reports whether Release disables the controllers below a group of Daemon whenever the daemon stops.
func (g Group) LosesControllers() bool {
	if g.ForRuntime() == "" {
		return false
	}
	own := filepath.Dir(g[0].Path)
	return strings.HasSuffix(own, ".service") && !exists(own, givenLeaf)
}

// Release disables the controllers if the daemon has had to move itself into a leaf. The service manager could not
// start the next daemon in its cgroup otherwise. That daemon calls Restore.
func Release() error {
	own := Own()
	if !owned() || len(own) == 0 || !exists(own[0].Path, movedLeaf) {
		return nil
	}
	unit := own[0].Path
	return whileBusy(func() error { // a workload may enable a controller meanwhile
		var errs []error
		for _, dir := range slices.Backward(tree(unit)) {
			save(dir, dir != unit)
			errs = append(errs, passOn(dir, "-", read(dir, subtreeControl)))
		}
		return errors.Join(errs...)
	})
}

// tree returns a group and all below it, each after its parent.
func tree(dir string) []string {
	all := []string{dir}
	for _, child := range children(dir) {
		all = append(all, tree(child)...)
	}
	return all
}

// passOn enables or disables some controllers for the children of a group, by the sign + or -.
func passOn(dir, sign, controllers string) error {
	names := strings.Fields(controllers)
	if len(names) == 0 {
		return nil
	}
	return write(dir, subtreeControl, sign+strings.Join(names, " "+sign))
}

// save keeps an earlier record, which has the settings from before the first release.
func save(dir string, withLimits bool) {
	s := saved{subtreeControl: read(dir, subtreeControl)}
	for _, file := range limitFiles {
		if withLimits && exists(dir, file) {
			s[file] = read(dir, file)
		}
	}
	text, _ := json.Marshal(s)
	_ = unix.Setxattr(dir, savedAttribute, text, unix.XATTR_CREATE) // the daemon must start even without the record
}

// Restore undoes Release, for a group of Daemon.
func (g Group) Restore() error {
	if len(g) != 1 || !g[0].V2 || !owned() {
		return nil
	}
	unit := filepath.Dir(g[0].Path)
	if readSaved(unit) == nil {
		return nil
	}
	parents.Lock()
	defer parents.Unlock()
	if err := vacate(unit); err != nil {
		return err
	}
	var errs []error
	for _, dir := range tree(unit) {
		s := readSaved(dir)
		for _, file := range limitFiles {
			for line := range strings.Lines(s[file]) { // the kernel takes one device at a time
				errs = append(errs, write(dir, file, line))
			}
		}
		errs = append(errs, passOn(dir, "+", s[subtreeControl]))
		_ = unix.Removexattr(dir, savedAttribute) // a new group has none
	}
	return errors.Join(errs...)
}

func readSaved(dir string) (s saved) {
	text := make([]byte, 8<<10)
	if n, err := unix.Getxattr(dir, savedAttribute, text); err == nil {
		_ = json.Unmarshal(text[:n], &s) // a damaged record restores nothing
	}
	return s
}
