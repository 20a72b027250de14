package hostpath

import (
	"path/filepath"
	"testing"

	"github.com/moby/sys/mountinfo"
)

func TestNetworkFileSystemsAreRemote(t *testing.T) {
	mounts := []*mountinfo.Info{
		{Mountpoint: "/mnt/nas", FSType: "autofs"}, {Mountpoint: "/", FSType: "ext4"},
		{Mountpoint: "/mnt/nas", FSType: "nfs4"}, {Mountpoint: "/mnt/nas/scratch", FSType: "tmpfs"},
		{Mountpoint: "/mnt/ceph", FSType: "ceph"}, {Mountpoint: "/mnt/gluster", FSType: "fuse.glusterfs"},
		{Mountpoint: "/mnt/pool", FSType: "fuse.mergerfs"}, {Mountpoint: "/mnt/usb", FSType: "fuseblk"},
	}
	for path, want := range map[string]bool{
		"/srv/db": false, "/mnt/nas": true, "/mnt/nas/db": true, "/mnt/nas2": false, "/mnt/nas/scratch/db": false,
		"/mnt/ceph/db": true, "/mnt/gluster/db": true, "/mnt/pool/db": false, "/mnt/usb/db": false,
	} {
		if got := isRemoteType(mountAt(path, mounts).FSType); got != want {
			t.Errorf("%s: remote is %t", path, got)
		}
	}
}

func TestADeviceIsNoLocalData(t *testing.T) {
	dir := t.TempDir()
	onDisk := !newMountTable().fileSystemOf(dir).Remote
	for path, want := range map[string]bool{"/dev/null": false, dir: onDisk, filepath.Join(dir, "new"): onDisk} {
		if got, answered := AnyLocal([]string{path}); answered && got != want {
			t.Errorf("%s: local is %t", path, got)
		}
	}
}
