package hostpath

import (
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
)

// localTimeout limits the wait of AnyLocal. A local disk answers much sooner.
const localTimeout = time.Second

// localChecks belongs to the process, as its threads and mounts do.
var localChecks hang.Calls[bool]

// AnyLocal reports whether one of the paths is a file or a folder on this machine's own disks. answered is false if a
// file system hangs.
func AnyLocal(paths []string) (found, answered bool) {
	isLocal := func(path string) bool { return !isSpecial(path) && !isRemote(path) }
	return localChecks.Do(strings.Join(paths, ", "), localTimeout, func() bool {
		return slices.ContainsFunc(paths, isLocal)
	})
}

// isRemote reports whether a path is on a network file system. For a missing one, its nearest parent counts.
func isRemote(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return path != filepath.Dir(path) && isRemote(filepath.Dir(path))
	}
	mounts, _ := mountinfo.GetMounts(nil) // without them, it counts as local, which loses no data
	return isRemoteType(typeAt(resolved, mounts))
}

// typeAt returns the type of the file system that has a path without symbolic links.
func typeAt(path string, mounts []*mountinfo.Info) string {
	var nearest mountinfo.Info
	for _, m := range mounts { // of two mounts at one place, the later one is on top
		contains := m.Mountpoint == "/" || binds.Within(path, m.Mountpoint)
		if contains && len(m.Mountpoint) >= len(nearest.Mountpoint) {
			nearest = *m
		}
	}
	return nearest.FSType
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
