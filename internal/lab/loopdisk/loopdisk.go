// Package loopdisk provides a disk that can lose power: ext4 in a file, on a loop device. It needs root.
package loopdisk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// Control is the device that hands out loop devices.
const Control = "/dev/loop-control"

const (
	size = 8 << 30 // bytes; the file is sparse
	// The journal is rarely committed unasked, so a slow test loses as much as a quick one.
	mountOptions = "commit=300,noinit_itable"

	shutdownRequest = 0x8004587d // EXT4_IOC_SHUTDOWN
	noLogFlush      = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH
)

// Disk is a mounted disk. The kernel frees its loop device when the process and its mount namespace have ended.
type Disk struct {
	root *os.File // of the mount
	loop *os.File // while it is open, the device cannot pass to another file
}

// Mount mounts the disk in the file image on dir, and creates both if they are missing. It waits until an earlier
// mount has ended. The caller has a mount namespace of its own.
func Mount(image, dir string) (*Disk, error) {
	if err := errors.Join(ensureImage(image), os.MkdirAll(dir, 0o700)); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil { // the loop device keeps the lock with the file
		return nil, err
	}
	loop, err := attach(file)
	if err != nil {
		return nil, fmt.Errorf("cannot get a loop device: %w", err)
	}
	d := &Disk{loop: loop}
	err = unix.Mount(loop.Name(), dir, "ext4", 0, mountOptions)
	if err == nil {
		d.root, err = os.Open(dir)
	}
	if err != nil {
		loop.Close()
		return nil, err
	}
	return d, nil
}

func ensureImage(image string) error {
	if _, err := os.Stat(image); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	blank := image + ".new"
	if err := errors.Join(os.WriteFile(blank, nil, 0o600), os.Truncate(blank, size)); err != nil {
		return err
	}
	out, err := exec.Command("mkfs.ext4", "-q", "-E", "lazy_itable_init,lazy_journal_init", blank).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mkfs.ext4: %w: %s", err, bytes.TrimSpace(out))
	}
	return os.Rename(blank, image)
}

// attach returns a new loop device for a file. See loop(4).
func attach(file *os.File) (*os.File, error) {
	control, err := os.Open(Control)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	config := &unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, err
		}
		loop, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(loop.Fd()), config)
		if err == nil {
			return loop, nil
		}
		loop.Close()
		if takenMeanwhile := errors.Is(err, unix.EBUSY); !takenMeanwhile {
			return nil, err
		}
	}
}

// Sync writes all data to the disk.
func (d *Disk) Sync() error { return unix.Syncfs(int(d.root.Fd())) }

// CutPower drops all data that has not reached the disk. Every write fails until the next Mount.
func (d *Disk) CutPower() error {
	if err := d.checkOwn(); err != nil {
		return err
	}
	return unix.IoctlSetPointerInt(int(d.root.Fd()), shutdownRequest, noLogFlush)
}

// checkOwn returns an error unless root lies on the loop device. A shutdown of another file system would bring the
// machine down.
func (d *Disk) checkOwn() error {
	var root, loop unix.Stat_t
	if err := errors.Join(unix.Fstat(int(d.root.Fd()), &root), unix.Fstat(int(d.loop.Fd()), &loop)); err != nil {
		return err
	}
	isBlockDevice := loop.Mode&unix.S_IFMT == unix.S_IFBLK
	if !isBlockDevice || root.Dev != loop.Rdev {
		return fmt.Errorf("%s is not on the lab's device %s", d.root.Name(), d.loop.Name())
	}
	return nil
}
