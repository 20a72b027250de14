// Package diskspace measures file systems, and decides when one is short of space.
package diskspace

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

// recovery raises the limits after a shortage, so that a condition does not flap.
const recovery = 1.25

// Usage describes a file system as df does: Size leaves out the free blocks that are reserved for root. If Size or
// Inodes is 0, there is no such limit.
type Usage struct {
	Size, Free         int64 // bytes
	Inodes, FreeInodes uint64
}

// Of measures the file system with path.
func Of(path string) (Usage, error) {
	var st unix.Statfs_t
	err := unix.Statfs(path, &st)
	return usage(st), err
}

// ErrHung is the error of Within for a file system that does not answer.
var ErrHung = errors.New("its file system does not answer")

type measurement struct {
	usage Usage
	err   error
}

var measuring hang.Calls[measurement]

// Within is Of for a file system that may hang. After limit, it returns ErrHung.
func Within(limit time.Duration, path string) (Usage, error) {
	m, answered := measuring.Do(path, limit, func() measurement {
		usage, err := Of(path)
		return measurement{usage, err}
	})
	if !answered {
		return Usage{}, ErrHung
	}
	return m.usage, m.err
}

// OfFile measures the file system with an open file.
func OfFile(f *os.File) (Usage, error) {
	var st unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &st)
	return usage(st), err
}

func usage(st unix.Statfs_t) Usage {
	block := int64(st.Bsize)
	return Usage{
		Size: int64(st.Blocks-st.Bfree+st.Bavail) * block, Free: int64(st.Bavail) * block,
		Inodes: st.Files, FreeInodes: st.Ffree,
	}
}

// Shortfall returns the number of bytes that must be freed until the file system is no longer short of space.
func (u Usage) Shortfall() int64 { return max(int64(limits.LeastFreeBytes(uint64(u.Size)))-u.Free, 0) }

// FewInodes reports whether the file system is short of inodes.
func (u Usage) FewInodes() bool { return u.FreeInodes < limits.LeastFreeInodes(u.Inodes) }

// Short reports whether the file system is short of space or inodes. Its node then has the condition disk, and deletes
// old logs and unneeded images.
func (u Usage) Short() bool { return u.Shortfall() > 0 || u.FewInodes() }

// Full reports whether hardly anything can be written.
func (u Usage) Full() bool {
	return limits.DiskIsFull(uint64(u.Size), uint64(u.Free), u.Inodes, u.FreeInodes)
}

// Shortage names what the file system is short of, or returns "". After wasShort, it needs a margin.
func (u Usage) Shortage(wasShort bool) string {
	if wasShort {
		u.Free = int64(float64(u.Free) / recovery)
		u.FreeInodes = uint64(float64(u.FreeInodes) / recovery)
	}
	switch {
	case u.Shortfall() > 0:
		return "little space"
	case u.FewInodes():
		return "few inodes"
	}
	return ""
}
