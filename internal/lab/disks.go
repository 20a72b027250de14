package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab/loopdisk"
)

// CanHaveDisks returns the reason why this machine cannot run a lab with Config.Disks, or nil.
func CanHaveDisks() error {
	switch {
	case os.Geteuid() != 0:
		return errors.New("--disks needs loop devices: run as root")
	case unix.Access(loopdisk.Control, unix.W_OK) != nil:
		return errors.New("--disks needs " + loopdisk.Control + ": load the kernel module loop")
	case !installed("mkfs.ext4"):
		return errors.New("--disks needs mkfs.ext4: install e2fsprogs")
	}
	return nil
}

// Disk returns the mount point of a node's disk, in a lab with Config.Disks. Only that node sees its files.
func (l *Lab) Disk(node string) string { return diskDir(l.dir, node) }

func diskDir(dir, node string) string { return filepath.Join(nodeDir(dir, node), "disk") }

func (s *supervisor) hasDisk(node string) bool { return s.Disks && node != Outside }

// mountDisk puts the directories of the daemon and of containerd on the node's disk. The lab's logs stay outside.
func (n *nodeInit) mountDisk() (err error) {
	dir := diskDir(n.Dir, n.Name)
	n.disk, err = loopdisk.Mount(dir+".img", dir)
	if err != nil {
		return err
	}
	for _, name := range []string{"data", "containerd"} {
		source := filepath.Join(dir, name)
		target := filepath.Join(nodeDir(n.Dir, n.Name), name)
		if err := errors.Join(os.MkdirAll(source, 0o700), os.MkdirAll(target, 0o700)); err != nil {
			return err
		}
		if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil {
			return err
		}
	}
	return n.disk.Sync()
}

// syncDisk syncs the node's disk, if it has one.
func (n *nodeInit) syncDisk() error {
	if n.disk == nil {
		return nil
	}
	return n.disk.Sync()
}

// cutDisk drops the node's unsynced data. Its processes stop first, so that none reacts to the failing disk.
func (n *nodeInit) cutDisk() error {
	if n.disk == nil {
		return fmt.Errorf("%s has no disk of its own", n.Name)
	}
	if err := signalAll(syscall.SIGSTOP); err != nil {
		return err
	}
	if err := n.disk.CutPower(); err != nil {
		return fmt.Errorf("%s keeps its unsynced data: %w", n.Name, err)
	}
	return nil
}
