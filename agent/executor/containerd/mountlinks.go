package containerd

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/api/types"
	"github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// leadingIntoProc returns the targets of mounts that a symbolic link leads into /proc, where runc refuses to mount.
// /etc/mtab counts even before addDockersFiles has made it such a link.
func leadingIntoProc(root string, mounts []specs.Mount) (targets []string) {
	for _, m := range mounts {
		end, _ := fs.RootPath(root, m.Destination) // runc reports a path that cannot be followed
		end = strings.TrimPrefix(end, root)
		redirected := end != m.Destination && strings.HasPrefix(end, "/proc/")
		if redirected || end == "/etc/mtab" || m.Destination == "/etc/mtab" {
			targets = append(targets, m.Destination)
		}
	}
	return targets
}

// removeLinks removes those targets from a snapshot that are symbolic links. runc creates mount points in their place.
func removeLinks(snapshot []*types.Mount, dir string, targets []string) error {
	remove := func(root string) error {
		for _, target := range targets {
			parent, err := fs.RootPath(root, filepath.Dir(target))
			if err != nil {
				return err
			}
			link := filepath.Join(parent, filepath.Base(target))
			if _, err := os.Readlink(link); err != nil {
				continue
			}
			if err := os.Remove(link); err != nil {
				return err
			}
		}
		return nil
	}
	return netns.WithOwnMounts(nil, func() error { return withRoot(snapshot, dir, 0, remove) })
}
