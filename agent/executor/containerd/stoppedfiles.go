package containerd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// mounted calls use in the root of a container that does not run. It fills empty volumes first, as the start would.
func (f Files) mounted(ctx context.Context, c *client, b base, use func() error) error {
	for _, m := range f.Spec.Mounts { // the caller's lock keeps the container from being removed
		source := m.Source
		if m.Type == model.MountVolume {
			source = f.Engine.VolumePath(source)
		}
		if err := hang.Check(mountTimeout, source); err != nil {
			return err
		}
	}
	snapshot, _, err := c.containerFiles(ctx, string(f.ID), b)
	if err != nil {
		return err
	}
	mounts := imagearchive.WithVolumes(f.Spec.Mounts, b.Config)
	volumes, err := Spec{Engine: f.Engine.Config, Task: executor.Spec{ID: f.ID, Mounts: mounts}}.volumes()
	if err != nil {
		return err
	}
	for target, v := range volumes {
		if v.source == v.home {
			continue
		}
		v.source += ".copy" // a start may be mounting the usual point
		volumes[target] = v
		device, _ := f.Engine.deviceOf(v.Mount) // volumes has checked it
		if err := f.Engine.mountInTime(ctx, f.ID, volumeDevice{v.Mount, device, v.source}); err != nil {
			return aboutVolume(v.Mount, err)
		}
		defer unmount(v.source)
	}
	binds, err := bindsOf(mounts, volumes)
	if err != nil {
		return err
	}
	return netns.WithOwnMounts(nil, func() error {
		return withRoot(snapshot, filepath.Join(f.Engine.TaskDir(f.ID), "root"), 0, func(root string) error {
			if err := fillAll(volumes, root); err != nil {
				return err
			}
			return f.chrooted(root, binds, use)
		})
	})
}

// bindsOf returns the mounts that outlast a run, each after those that it lies in. Their sources are paths of the node
// without symbolic links.
func bindsOf(mounts []model.Mount, volumes map[string]volume) (binds []model.Mount, err error) {
	for _, m := range mounts {
		switch {
		case m.Type == model.MountVolume:
			m.Source = volumes[m.Target].source
		case m.Type != model.MountBind || m.BindsDockerSocket():
			continue
		case m.CreateSource:
			_ = os.MkdirAll(m.Source, 0o755) // it may be a file
		}
		m.Source, err = filepath.EvalSymlinks(m.Source)
		if err != nil {
			return nil, fmt.Errorf("the source of the mount on %s: %v", m.Target, err)
		}
		binds = append(binds, m)
	}
	slices.SortFunc(binds, func(a, b model.Mount) int { return cmp.Compare(a.Target, b.Target) })
	return binds, nil
}

// chrooted calls use with another root. While it mounts, the working directory is still the node's root: so sources
// are relative paths on the node, and targets are absolute paths in the container.
func (f Files) chrooted(root string, binds []model.Mount, use func() error) error {
	node, err := os.Open("/")
	if err != nil {
		return err
	}
	defer node.Close()
	if err := unix.Mount(root, root, "", unix.MS_BIND, ""); err != nil { // a native snapshot is no mount yet
		return err
	}
	defer func() { // if these fail, the mounts end with the thread
		_, _, _ = node.Chdir(), unix.Chroot("."), unix.Unmount(root, unix.MNT_DETACH)
	}()
	if err := node.Chdir(); err != nil {
		return err
	}
	if err := unix.Chroot(root); err != nil {
		return err
	}
	for _, m := range binds {
		if err := bind("."+m.Source, m.Target, m.ReadOnly); err != nil {
			return fmt.Errorf("cannot mount %s: %v", m.Target, err)
		}
	}
	if f.Spec.Container.ReadOnly {
		if err := makeReadOnly("/"); err != nil {
			return err
		}
	}
	if err := unix.Chdir("/"); err != nil {
		return err
	}
	return use()
}

func bind(source, target string, readOnly bool) error {
	info, err := os.Stat(source)
	target, linkErr := resolveLinks(target)
	if err := cmp.Or(err, linkErr); err != nil {
		return err
	}
	// If the target is still missing, Mount fails.
	if info.IsDir() {
		_ = os.MkdirAll(target, 0o755)
	} else {
		_, _ = os.MkdirAll(filepath.Dir(target), 0o755), unix.Mknod(target, unix.S_IFREG|0o644, 0)
	}
	err = unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, "")
	if err == nil && readOnly && setRecursively(target, unix.MOUNT_ATTR_RDONLY) != nil {
		return makeReadOnly(target)
	}
	return err
}

func makeReadOnly(point string) error {
	return unix.Mount("", point, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|unix.MS_NODEV, "")
}
