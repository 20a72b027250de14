// Package diskspace measures file systems, and decides when a node frees space on them.
package diskspace

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

// crowdedPercent is the use from which a node deletes unneeded images and old logs.
const crowdedPercent = 85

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

// Excess returns the number of bytes that are used beyond 85 %.
func (u Usage) Excess() int64 { return max(u.Size-u.Free-u.Size/100*crowdedPercent, 0) }

// FewInodes reports whether more than 85 % of the inodes are used.
func (u Usage) FewInodes() bool {
	return float64(u.FreeInodes) < float64(u.Inodes)*(100-crowdedPercent)/100
}

// Crowded reports whether more than 85 % of the space or the inodes are used.
func (u Usage) Crowded() bool { return u.Excess() > 0 || u.FewInodes() }
