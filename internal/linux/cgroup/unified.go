package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// In version 2, only the root may both have processes and pass controllers on. So the daemon and the shims run in a
// leaf of the daemon's cgroup.
const (
	givenLeaf   = "swarmnet.daemon" // systemd starts the daemon there: DelegateSubgroup, since version 254
	movedLeaf   = "swarmnet.moved"  // the daemon has moved there itself
	controlLeaf = ".control"        // systemd runs ExecStopPost there
)

func owned() bool { return os.Getenv(OwnsEnv) == "1" }

func exists(dir, name string) bool { return unix.Access(filepath.Join(dir, name), unix.F_OK) == nil }

// unified returns the daemon's cgroup of version 2 for the cgroup of this process.
func unified(path string) Dir {
	if name := filepath.Base(path); owned() && (name == givenLeaf || name == movedLeaf || name == controlLeaf) {
		path = filepath.Dir(path)
	}
	d := Dir{Path: path, V2: true}
	if owned() || isRoot(path) {
		d.Controllers = known(strings.Fields(read(path, "cgroup.controllers")))
	}
	return d
}

func isRoot(path string) bool { return !exists(path, "cgroup.type") }

// enable passes controllers from the daemon's cgroup to the children of parent.
func enable(parent string, names []string) error {
	own, controllers := filepath.Dir(parent), strings.Join(names, " ")
	if !isRoot(own) {
		if err := vacate(own); err != nil {
			return err
		}
	}
	if err := passOn(own, "+", controllers); err != nil {
		return err
	}
	return passOn(parent, "+", controllers)
}

// vacate moves the processes of the daemon's cgroup into a leaf. It repeats this, because they may fork meanwhile.
func vacate(own string) error {
	leaf := filepath.Join(own, movedLeaf)
	return whileBusy(func() error {
		pids := strings.Fields(read(own, "cgroup.procs"))
		if len(pids) == 0 {
			return nil
		}
		if err := mkdir(leaf); err != nil {
			return err
		}
		for _, pid := range pids {
			if err := write(leaf, "cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
		return &os.PathError{Op: "move the processes out of", Path: own, Err: unix.EBUSY}
	})
}
