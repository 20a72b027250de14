package containerd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/api/types"
	"github.com/containerd/continuity/fs"
	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// withRoot calls use with the files of a snapshot. An overlay is mounted at dir meanwhile. The caller has its own mount
// namespace, so that a crash leaves no mount.
func withRoot(mounts []*types.Mount, dir string, flags uintptr, use func(root string) error) error {
	if len(mounts) != 1 {
		return fmt.Errorf("containerd gives %d mounts for the image's files instead of one", len(mounts))
	}
	m := mounts[0]
	if m.GetType() == "bind" {
		return use(m.GetSource())
	}
	// The options must fit into one page. A descriptor of their common directory shortens the layers' paths.
	common, err := os.Open(filepath.Dir(filepath.Dir(writableDir(m))))
	if err != nil {
		return err
	}
	defer common.Close()
	options := strings.ReplaceAll(strings.Join(m.GetOptions(), ","),
		common.Name(), fmt.Sprint("/proc/self/fd/", common.Fd()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := unix.Mount(m.GetSource(), dir, m.GetType(), flags|unix.MS_NODEV, options); err != nil {
		err = fmt.Errorf("cannot mount the image's files: %w", err)
		layerLost := errors.Is(err, unix.ENOENT) && len(options) < os.Getpagesize()
		if layerLost || errors.Is(err, unix.ENODEV) {
			return blame.Runtime(err)
		}
		return err
	}
	return cmp.Or(use(dir), unix.Unmount(dir, unix.MNT_DETACH))
}

// lookUpUser returns the ids for NAME|UID[:GROUP|GID] and further groups, by the files below root.
func lookUpUser(root, name string, groups []string) (specs.User, error) {
	passwd, err := readAccounts(root, "/etc/passwd")
	group, groupErr := readAccounts(root, "/etc/group")
	var u *user.ExecUser
	if err = cmp.Or(err, groupErr); err == nil {
		u, err = user.GetExecUser(name, nil, bytes.NewReader(passwd), bytes.NewReader(group))
	}
	if err != nil {
		return specs.User{}, model.CauseNotExecutable.Of(string(model.CauseUser)).
			Errorf("%w: as user %q of the image: %w", executor.ErrNotExecutable, name, err)
	}
	more, err := user.GetAdditionalGroups(groups, bytes.NewReader(group))
	if err != nil {
		return specs.User{}, fmt.Errorf("%w: with the image's groups %q: %w", executor.ErrNotExecutable, groups, err)
	}
	out := specs.User{UID: uint32(u.Uid), GID: uint32(u.Gid), AdditionalGids: []uint32{uint32(u.Gid)}}
	seen := map[int]bool{u.Gid: true}
	for _, gid := range append(u.Sgids, more...) {
		if !seen[gid] {
			seen[gid] = true
			out.AdditionalGids = append(out.AdditionalGids, uint32(gid))
		}
	}
	return out, nil
}

// maxAccounts limits the size of /etc/passwd and /etc/group in bytes, because their reader serves other containers too.
const maxAccounts = 64 << 20

// readAccounts reads one of these files below root. Anything but a regular file counts as empty.
func readAccounts(root, name string) ([]byte, error) {
	path, err := fs.RootPath(root, name)
	if err != nil {
		return nil, err
	}
	st, err := os.Stat(path)
	if err != nil || !st.Mode().IsRegular() {
		return nil, nil
	}
	if st.Size() > maxAccounts {
		return nil, fmt.Errorf("%s has more than %d bytes", name, maxAccounts)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0) // the container may have replaced it
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, st.Size()))
}
