package inventory

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/storage/filling"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// Store is the directory of a node's volumes.
type Store interface {
	VolumeNames() ([]string, error)
	VolumePath(name string) string
	VolumeOptions(name string) (model.VolumeOptions, error)
	VolumeFilling(name string) filling.Volume
}

// disk is the Disk of one step. When ctx has ended, its scans read only the top directory.
type disk struct {
	Store
	ctx      context.Context
	verdicts *verdicts // only a step has them
}

func (d disk) Names() ([]string, error) { return d.VolumeNames() }

func (d disk) Pristine(name string, again, inUse bool) bool {
	return d.verdicts.pristine(d.ctx, name, again, inUse)
}

// stat does not ask the server of a file system that is mounted on the volume, because that may hang.
func (d disk) stat(name string, mask int) (st unix.Statx_t, err error) {
	err = unix.Statx(unix.AT_FDCWD, d.VolumePath(name), unix.AT_STATX_DONT_SYNC, mask, &st)
	return st, err
}

func (d disk) Stamp(name string) int64 {
	st, err := d.stat(name, unix.STATX_CTIME)
	switch {
	case errors.Is(err, unix.ENOENT):
		return 0
	case err != nil:
		return -1
	}
	return max(1, time.Unix(st.Ctime.Sec, int64(st.Ctime.Nsec)).UnixNano()) // a silent server has told no time
}

// Directory leaves out the device, because its number may change at a boot.
func (d disk) Directory(name string) uint64 {
	st, err := d.stat(name, unix.STATX_INO|unix.STATX_BTIME)
	if err != nil {
		return 0
	}
	return st.Ino + uint64(st.Btime.Sec)*uint64(time.Second) + uint64(st.Btime.Nsec)
}

var scans hang.Calls[Contents]

// Scan presumes data in a volume that does not answer.
func (d disk) Scan(name string) Contents {
	if c, ok := scans.Do(d.VolumePath(name), 2*scanTime, func() Contents { return d.scan(name) }); ok {
		return c
	}
	return Contents{HasData: true, Newest: time.Unix(0, 0).UTC(), Partial: true}
}

// scan uses the change times of the inodes, because programs such as tar set the modification times.
func (d disk) scan(name string) Contents {
	if o, _ := d.VolumeOptions(name); o.Device != "" {
		return Contents{Hidden: !o.Remote() && o.Type != "tmpfs", Remote: o.Remote()}
	}
	files, newest := 0, int64(0)
	err := walk(d.ctx, d.VolumePath(name), func(st *unix.Stat_t) {
		files++
		newest = max(newest, st.Ctim.Nano())
	})
	return Contents{HasData: files > 1 || err != nil, Newest: time.Unix(0, newest).UTC(), Partial: err != nil}
}

// Size returns the bytes that the files of a volume take on the node's disk, or an error if ctx ends before.
func Size(ctx context.Context, s Store, name string) (size uint64, err error) {
	if err := model.ValidateVolumeName(name); err != nil {
		return 0, err
	}
	if err := hang.Check(2*scanTime, s.VolumePath(name)); err != nil {
		return 0, err
	}
	linked := map[uint64]bool{}
	err = walk(ctx, s.VolumePath(name), func(st *unix.Stat_t) {
		if st.Mode&unix.S_IFMT != unix.S_IFDIR && !linked[st.Ino] {
			size += uint64(st.Blocks) * 512
			if st.Nlink > 1 {
				linked[st.Ino] = true
			}
		}
	})
	return size, err
}

// walk visits a directory and its files, level by level, without leaving its file system. A container may change them
// meanwhile, so no link can lead out of the directory.
func walk(ctx context.Context, path string, visit func(*unix.Stat_t)) error {
	var top unix.Stat_t
	if err := unix.Stat(path, &top); err != nil {
		return err
	}
	visit(&top)
	root, err := os.OpenRoot(path)
	if err != nil {
		return err
	}
	defer root.Close()
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		err := readDir(ctx, root, queue[0], func(name string, st *unix.Stat_t) {
			visit(st)
			if st.Mode&unix.S_IFMT == unix.S_IFDIR && st.Dev == top.Dev {
				queue = append(queue, filepath.Join(queue[0], name))
			}
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if len(queue) > 1 && ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

func readDir(ctx context.Context, root *os.Root, path string, visit func(string, *unix.Stat_t)) error {
	const batch = 256
	dir, err := root.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(batch)
		for _, name := range names {
			var st unix.Stat_t
			if unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil {
				visit(name, &st)
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case len(names) == batch && ctx.Err() != nil:
			return ctx.Err()
		}
	}
}
