package daemon

import (
	"context"
	"errors"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/agent/local"
)

// A mount without a volume's name has one of two forms. An unnamed volume is a directory that is deleted with its
// container. An anonymous volume is a real volume with a generated name, and outlives the container.

// nameVolumes turns the unnamed volumes of a container into anonymous ones. A container has unnamed volumes if an older
// release created it, or if its image arrived after its creation.
func (d *daemon) nameVolumes(ctx context.Context, sb local.Sandbox) error {
	if sb.Removing || sb.Spec.Task.Container == nil {
		return nil
	}
	mounts := d.containers.NameVolumes(ctx, sb.ID, sb.Spec.Task)
	// Store the names first. CreateAnonymous then moves the files into the new volumes. After a crash between the two,
	// the container's next start moves them.
	if !slices.Equal(mounts, sb.Spec.Task.Mounts) {
		store := func(st local.State) (local.State, error) { return st.WithMounts(sb.ID, mounts), nil }
		// The names must reach the disk. With a full one, Step would keep them only in memory, but StepFrom fails.
		const noRequester = ""
		if _, err := d.local.StepFrom(noRequester, store); err != nil {
			return err
		}
	}
	return d.containers.CreateAnonymous(sb.ID, mounts)
}

// nameAllVolumes calls nameVolumes for all of the node's own sandboxes. It runs before the agent starts containers. It
// does not wait long for containerd, because nameVolumes runs again at the daemon's next start, and before a removal
// that keeps a container's volumes.
func (d *daemon) nameAllVolumes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, containerdCheckTimeout)
	defer cancel()
	// If containerd does not answer, do not wait for it at all. The loop still names the volumes in each spec, and
	// leaves out only those that an image declares.
	if d.containers.Version() == "" {
		cancel()
	}
	for _, sb := range d.local.Read().Sandboxes {
		if err := d.nameVolumes(ctx, sb); err != nil {
			d.log.Warn("cannot name the volumes of a sandbox", "sandbox", sb.Spec.Name, "err", err)
		}
	}
}

// removeAnonymousVolumes deletes the anonymous volumes of a removed container, except for those that others use.
func (d *daemon) removeAnonymousVolumes(ctx context.Context, sb local.Sandbox) error {
	for _, m := range sb.Spec.Task.Mounts {
		if !containerd.OwnsVolume(sb.ID, m) {
			continue
		}
		a, err := d.awaitAgent(ctx)
		if err != nil {
			return err
		}
		isOtherContainer := func(name string) bool { return name != sb.Spec.Name }
		_, service := a.Volumes().Report(m.Source) // the last service that has needed the volume
		if service != "" || slices.ContainsFunc(volumeUsers(a)[m.Source], isOtherContainer) {
			continue
		}
		err = d.deleteVolume(a, m.Source)
		if err != nil && !errors.Is(err, containerd.ErrNotFound) {
			return err
		}
	}
	return nil
}
