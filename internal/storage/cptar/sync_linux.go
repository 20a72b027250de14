package cptar

import (
	"cmp"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// fileSystems has a directory on each file system that was written to, by device. One sync for each is much faster
// than one for each of many files.
type fileSystems map[uint64]*os.File

func (all fileSystems) add(dir *os.Root) error {
	info, err := dir.Stat(".")
	if err != nil {
		return err
	}
	device := info.Sys().(*syscall.Stat_t).Dev
	if all[device] != nil {
		return nil
	}
	f, err := dir.Open(".")
	if err == nil {
		all[device] = f
	}
	return err
}

func (all fileSystems) sync() (err error) {
	for _, f := range all {
		syncErr := unix.Syncfs(int(f.Fd())) // even if another file system has failed
		err = cmp.Or(err, os.NewSyscallError("syncfs", syncErr))
	}
	return err
}

func (all fileSystems) close() {
	for _, f := range all {
		f.Close()
	}
}
