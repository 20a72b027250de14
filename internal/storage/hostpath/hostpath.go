// Package hostpath tells what this machine has at the sources of bind mounts, so that the managers can compare nodes.
package hostpath

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// stamp changes if a path leads to another file, or if the entries of its directory change.
type stamp struct {
	err          error
	device       [2]uint32
	inode        uint64
	born, change unix.StatxTimestamp
	owner        model.FolderOwner
}

func stampOf(path string) stamp {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &st); err != nil {
		return stamp{err: err}
	}
	return stamp{
		device: [2]uint32{st.Dev_major, st.Dev_minor}, inode: st.Ino, born: st.Btime, change: st.Ctime,
		owner: model.FolderOwner{UID: st.Uid, GID: st.Gid, Mode: uint32(st.Mode)},
	}
}

func (s stamp) isDir() bool { return s.owner.Mode&unix.S_IFMT == unix.S_IFDIR }

var bootID = sync.OnceValues(func() ([]byte, error) { return os.ReadFile("/proc/sys/kernel/random/boot_id") })

// storage returns BindReport.Storage. The numbers of devices and inodes are reused, so the time of creation is a part.
func (s stamp) storage() string {
	boot, err := bootID()
	if err != nil || s.err != nil {
		return ""
	}
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Append(boot, s.device, s.inode, s.born)))
}

func (s stamp) state(path string) model.BindState {
	switch {
	case errors.Is(s.err, fs.ErrNotExist), errors.Is(s.err, syscall.ENOTDIR):
		return model.BindMissing
	case s.err != nil:
		return model.BindUnknown
	case s.isDir() && isEmpty(path):
		return model.BindEmpty
	case s.isDir(), s.owner.Mode&unix.S_IFMT == unix.S_IFREG:
		return model.BindFilled
	}
	return model.BindSpecial
}

// State returns the state of a path, which is never model.BindUnmounted.
func State(path string) model.BindState { return stampOf(path).state(path) }

func isEmpty(dir string) bool {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// describe returns the report of a path, without a digest. The directory records has the node's records, or is "".
func describe(path string, s stamp, records string, mounts mountTable) model.BindReport {
	r := model.BindReport{Path: path, State: s.state(path), Storage: s.storage()}
	if r.State == model.BindFilled && hasOnlyPlaceholders(path) { // such a folder must not compete with one that has data
		r.State = model.BindEmpty
	}
	if s.isDir() {
		r.Owner = s.owner
	}
	on := mounts.fileSystemOf(path)
	r.Remote = on.Remote
	if records == "" {
		return r
	}
	r.Chosen, r.LeftFor = readChoice(records, path)
	if was, unmounted := lostFileSystem(records, path, r.State, s, on); unmounted {
		return model.BindReport{Path: path, State: model.BindUnmounted, Remote: was.Remote, Chosen: r.Chosen}
	}
	if r.State == model.BindEmpty || r.State == model.BindFilled {
		recordFileSystem(records, path, on)
	}
	return r
}
