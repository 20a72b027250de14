package hostpath

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// localTimeout limits the wait of AnyLocal. A local disk answers much sooner.
const localTimeout = time.Second

// localChecks belongs to the process, as its threads and mounts do.
var localChecks hang.Calls[bool]

// AnyLocal reports whether one of the paths is a file or a folder on this machine's own disks. answered is false if a
// file system hangs.
func AnyLocal(paths []string) (found, answered bool) {
	mounts := newMountTable()
	isLocal := func(path string) bool { return State(path) != model.BindSpecial && !mounts.fileSystemOf(path).Remote }
	return localChecks.Do(strings.Join(paths, ", "), localTimeout, func() bool {
		return slices.ContainsFunc(paths, isLocal)
	})
}

// fileSystem describes a mount. Its zero value is for a path that is in none.
type fileSystem struct {
	Mountpoint string
	Remote     bool
}

// mountTable returns the machine's mounts. It reads them once, when they are first needed.
type mountTable func() []*mountinfo.Info

func newMountTable() mountTable {
	return sync.OnceValue(func() []*mountinfo.Info {
		mounts, _ := mountinfo.GetMounts(nil) // without them, a path counts as local, which loses no data
		return mounts
	})
}

// fileSystemOf returns the mount that has a path. For a missing one, its nearest parent counts.
func (t mountTable) fileSystemOf(path string) fileSystem {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil && path != filepath.Dir(path) {
		return t.fileSystemOf(filepath.Dir(path))
	}
	m := mountAt(resolved, t())
	return fileSystem{m.Mountpoint, isRemoteType(m.FSType)}
}

// mountAt returns the mount that has a path without symbolic links.
func mountAt(path string, mounts []*mountinfo.Info) (nearest mountinfo.Info) {
	for _, m := range mounts { // of two mounts at one place, the later one is on top
		contains := m.Mountpoint == "/" || binds.Within(path, m.Mountpoint)
		if contains && len(m.Mountpoint) >= len(nearest.Mountpoint) {
			nearest = *m
		}
	}
	return nearest
}

// isRemoteType reports whether other machines can mount a file system of a type, too. Most programs for FUSE are
// clients of a server, as those of Gluster and S3 are. The exceptions present local disks in another way.
func isRemoteType(fsType string) bool {
	const (
		remote    = "nfs nfs4 cifs smb3 ceph 9p virtiofs vboxsf afs lustre beegfs gpfs pvfs2 wekafs ocfs2 gfs2"
		localFUSE = "mergerfs shfs unionfs fuse-overlayfs bindfs encfs gocryptfs cryfs"
	)
	kind, program, _ := strings.Cut(fsType, ".")
	if kind == "fuse" {
		return !slices.Contains(strings.Fields(localFUSE), program)
	}
	return slices.Contains(strings.Fields(remote), kind)
}
