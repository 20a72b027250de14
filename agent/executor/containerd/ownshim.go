package containerd

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// scarceCPU is the limit, in billionths of a CPU, below which runc is throttled for long at each start and exec.
const scarceCPU = 100_000_000

// localFileSystems wait for no server or process.
var localFileSystems = strings.Fields(`bcachefs btrfs devtmpfs erofs exfat ext2 ext3 ext4 f2fs nsfs ntfs3 overlay ramfs
	rootfs squashfs tmpfs vfat xfs zfs`)

// needsOwnShim reports whether runc may hang or be slow for a container, which would delay all others of its shim.
func (s Spec) needsOwnShim(spec *specs.Spec) bool {
	c, cpu := s.Task.Container, s.Task.Limits.NanoCPUs
	mayMount := slices.Contains(spec.Process.Capabilities.Bounding, "CAP_SYS_ADMIN")
	getsLaterMounts := spec.Linux.RootfsPropagation != ""
	runsHooks := len(c.CDIDevices) > 0
	leavesProcesses := c.HostAccess.PID // the shim has runc kill them, and handles no other exit meanwhile
	throttled := cpu != 0 && cpu < scarceCPU
	return mayMount || getsLaterMounts || runsHooks || leavesProcesses || throttled || s.mountsMayHang(spec)
}

// mountsMayHang reports whether the volumes and bind mounts of a task have a file system that is not known as local.
func (s Spec) mountsMayHang(spec *specs.Spec) bool {
	if len(s.Task.Mounts) == 0 {
		return false
	}
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return true
	}
	return slices.ContainsFunc(spec.Mounts, func(m specs.Mount) bool {
		if m.Type != "bind" {
			return false
		}
		source, err := filepath.EvalSymlinks(m.Source)
		return err != nil || !allLocal(table, source)
	})
}

// allLocal reports whether the mounts on the way to a path, and those below it, are local.
func allLocal(table []*mountinfo.Info, path string) bool {
	within := func(path, dir string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") }
	return !slices.ContainsFunc(table, func(m *mountinfo.Info) bool {
		reached := within(path, m.Mountpoint) || within(m.Mountpoint, path)
		return reached && !slices.Contains(localFileSystems, m.FSType)
	})
}
