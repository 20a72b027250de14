package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/api/services/snapshots/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// These are the values of Config.Snapshotter. The first two are containerd's names.
const (
	overlayfs       = "overlayfs"
	native          = "native" // copies the files for each layer and each container
	autoSnapshotter = "auto"   // overlayfs if it can be mounted, and otherwise native
)

// CheckSnapshotter returns an error unless name is a value for Config.Snapshotter.
func CheckSnapshotter(name string) error {
	if !slices.Contains([]string{"", autoSnapshotter, overlayfs, native}, name) {
		return fmt.Errorf("%q: expected auto, overlayfs or native", name)
	}
	return nil
}

// Snapshotter describes how a node stores the files of new containers.
type Snapshotter struct {
	Name string
	// Fallback is the reason why overlayfs was not chosen, unless the configuration decides.
	Fallback string
	// Fault is the reason why this snapshotter does not work, if it is known not to.
	Fault string
}

// InspectSnapshotter returns the snapshotter for new containers, and whether it works.
func (e *Engine) InspectSnapshotter(ctx context.Context) (s Snapshotter, err error) {
	err = e.do(ctx, func(c *client) (err error) {
		s = c.chooseSnapshotter(ctx)
		if s.Name == overlayfs {
			s.Fault, err = c.overlayFault(ctx)
		} else {
			s.Fault, err = c.notLoaded(ctx, s.Name)
		}
		return err
	})
	return s, err
}

// ShimConfig returns the configuration with the snapshotter that the daemon has chosen, so that a shim takes the same.
func (e *Engine) ShimConfig() Config {
	cfg := e.Config
	if name := e.chosen.Load(); name != nil {
		cfg.Snapshotter = *name
	}
	return cfg
}

// chooseSnapshotter takes overlayfs unless that is known to fail, so that a full disk does not change the choice.
func (c *client) chooseSnapshotter(ctx context.Context) Snapshotter {
	s := Snapshotter{Name: c.engine.Snapshotter}
	if s.Name == "" || s.Name == autoSnapshotter {
		s.Name = overlayfs
		s.Fallback, _ = c.overlayFault(ctx)
	}
	if s.Fallback != "" {
		s.Name = native
	}
	c.engine.chosen.Store(&s.Name)
	return s
}

// snapshotter returns the name of the snapshotter to use, and whether it has the files of an image.
func (c *client) snapshotter(ctx context.Context, t tree) (name string, unpacked bool, err error) {
	name = c.chooseSnapshotter(ctx).Name
	_, err = c.snapshots.Stat(ctx, &snapshots.StatSnapshotRequest{Snapshotter: name, Key: t.snapshot()})
	return name, err == nil, ofSnapshotter(unless(codes.NotFound, err))
}

// notLoaded returns a reason if containerd runs without a snapshotter.
func (c *client) notLoaded(ctx context.Context, name string) (string, error) {
	_, err := c.snapshots.Stat(ctx, &snapshots.StatSnapshotRequest{Snapshotter: name, Key: "none"})
	if status.Code(err) == codes.InvalidArgument {
		return "containerd has not loaded its " + name + " snapshotter", nil
	}
	return "", unless(codes.NotFound, err)
}

// overlayFault returns the reason why overlayfs cannot be used, or "". The answer is kept while the connection lasts.
func (c *client) overlayFault(ctx context.Context) (string, error) {
	if known := c.overlay.Load(); known != nil {
		return *known, nil
	}
	fault, err := c.notLoaded(ctx, overlayfs)
	if fault == "" && err == nil {
		err = c.leased(ctx, c.tryOverlay)
	}
	// The kernel lacks overlayfs or forbids it, or the file system cannot carry it, such as another overlay.
	refusals := []unix.Errno{unix.ENODEV, unix.EPERM, unix.EACCES, unix.EINVAL, unix.EOPNOTSUPP}
	if errno, ok := errors.AsType[unix.Errno](err); ok && slices.Contains(refusals, errno) {
		fault = "overlayfs cannot be mounted in containerd's directory (" + errno.Error() + ")"
	} else if err != nil {
		return "", err
	}
	c.overlay.Store(&fault)
	return fault, nil
}

// tryOverlay mounts a snapshot with an empty parent, because containerd loads its snapshotter without such a test.
// ctx has a lease, so containerd collects the snapshots that stay behind.
func (c *client) tryOverlay(ctx context.Context) error {
	key := "probe-" + rand.Text()
	b := base{Snapshotter: overlayfs}
	if _, err := c.files(ctx, key, b); err != nil {
		return err
	}
	b.Snapshot = key + "-parent"
	_, err := c.snapshots.Commit(ctx,
		&snapshots.CommitSnapshotRequest{Snapshotter: overlayfs, Name: b.Snapshot, Key: key})
	if err != nil {
		return err
	}
	mounts, err := c.files(ctx, key+"-child", b)
	if err != nil || len(mounts) == 0 {
		return err
	}
	defer func() {
		for _, made := range []string{key + "-child", b.Snapshot} {
			_, _ = c.snapshots.Remove(ctx, &snapshots.RemoveSnapshotRequest{Snapshotter: overlayfs, Key: made})
		}
	}()
	point := filepath.Dir(writableDir(mounts[0]))
	return netns.WithOwnMounts(nil, func() error {
		return withRoot(mounts, point, 0, func(string) error { return nil })
	})
}
