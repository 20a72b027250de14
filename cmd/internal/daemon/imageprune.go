package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A load is an image that a user has loaded from an archive, or has tagged, instead of pulling it: see imagetagsync.go.
// It is superseded once its tag has pointed to two other images. An image is outdated once the node has a later one of
// its repository.

const (
	// imageRemovalDelay is the time for which the last image of a removed service stays, because it may be created again.
	imageRemovalDelay = time.Hour
	// imageRPCTimeout limits each call to a manager about images or tags.
	imageRPCTimeout = 5 * time.Second
)

// sweepImages removes unneeded images until ctx ends. It considers only images that were pulled for tasks, and
// superseded loads. Other images that a user has pulled or loaded (ByHand) stay.
func (d *daemon) sweepImages(ctx context.Context) error {
	newLimit := func() *rate.Limiter { return rate.NewLimiter(rate.Every(20*time.Second), 8) }
	limit := newLimit()
	since := unusedSince{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.containers.Removed():
		case <-d.imageSweepWake:
			limit = newLimit() // the limit is meant for crash loops, which bring no new images
		case <-time.After(imageRemovalDelay):
		}
		if limit.Wait(ctx) != nil || d.containers.Version() == "" { // no version: containerd does not answer
			continue
		}
		unneeded, err := d.unneededImages(ctx, func(u containerd.Unused) bool { return !u.ByHand || u.Superseded })
		var removed []containerd.Image
		if err == nil {
			removed, err = d.removeUnneededImages(ctx, since.dueForRemoval(unneeded, time.Now(), d.imageDiskLow.Load()))
		}
		for _, im := range removed {
			d.log.Info("removed an image that nothing needs", "image", im.Ref.String())
		}
		if err != nil && ctx.Err() == nil {
			d.log.Debug("old images stay for now", "err", err)
		}
	}
}

// unusedSince has, for each unneeded image, the time since which nothing has needed it.
type unusedSince map[model.ImageRef]time.Time

// dueForRemoval takes all images that are unneeded now, and updates r with them. It returns those that are outdated,
// superseded, or past imageRemovalDelay. If the disk is low, images from a registry have no delay.
func (r *unusedSince) dueForRemoval(unneeded []containerd.Unused, now time.Time, diskLow bool) (out []containerd.Unused) {
	next := unusedSince{}
	for _, u := range unneeded {
		since, ok := (*r)[u.Ref]
		if !ok {
			since = now
		}
		next[u.Ref] = since
		delayOver := now.Sub(since) >= imageRemovalDelay || diskLow && !u.FromArchive
		if u.Outdated || u.Superseded || delayOver {
			out = append(out, u)
		}
	}
	*r = next
	return out
}

// imageKeys returns the keys of all names of an image: see pb.ImageKeys.
func imageKeys(im containerd.Image) []string {
	tag := im.Ref
	tag.Digest = ""
	if tag.Tag == "" {
		return []string{im.Ref.Key()}
	}
	return []string{im.Ref.Key(), tag.Key()}
}

// unneededImages returns the images that choose accepts, that have no container, and that the managers do not need.
func (d *daemon) unneededImages(ctx context.Context, choose func(containerd.Unused) bool) ([]containerd.Unused, error) {
	all, err := d.containers.UnusedImages(ctx)
	all = slices.DeleteFunc(all, func(u containerd.Unused) bool { return !choose(u) })
	m := d.currentMember()
	if err != nil || len(all) == 0 || m == nil {
		return all, err
	}
	var keys []string
	for _, u := range all {
		keys = append(keys, imageKeys(u.Image)...)
	}
	answer, err := m.askNeededImages(ctx, keys)
	if err != nil {
		return nil, fmt.Errorf("the managers cannot tell which images their services need: %w", err)
	}
	return slices.DeleteFunc(all, func(u containerd.Unused) bool {
		// Keep a load that has lost its tag on this node, while the managers still record it as the image of a tag.
		isUntaggedLoad := u.ByHand && u.Ref.Tag == "" && slices.Contains(answer.GetRecorded(), u.Ref.Digest)
		needed := func(key string) bool { return slices.Contains(answer.GetKeys(), key) }
		return isUntaggedLoad || slices.ContainsFunc(imageKeys(u.Image), needed)
	}), nil
}

// askNeededImages asks the managers which of the image keys their services and tasks need. It asks the node's own
// manager if there is one, and otherwise one manager after the other.
func (m *member) askNeededImages(ctx context.Context, keys []string) (*pb.ImageKeys, error) {
	ask := func(addr string) (*pb.ImageKeys, error) {
		ctx, cancel := context.WithTimeout(ctx, imageRPCTimeout)
		defer cancel()
		if mgr := m.manager.Load(); mgr != nil {
			return mgr.ImageUseServer().NamedImages(ctx, &pb.ImageKeys{Keys: keys})
		}
		conn, err := m.dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return pb.NewImageUseClient(conn).NamedImages(ctx, &pb.ImageKeys{Keys: keys})
	}
	addrs, why := m.managerAddrs(), "none is known"
	if m.manager.Load() != nil {
		addrs = []string{""} // one call of ask, which needs no address for the node's own manager
	}
	for _, addr := range addrs {
		named, err := ask(addr)
		if err == nil {
			return named, nil
		}
		why = status.Convert(err).Message()
	}
	return nil, errors.New(why)
}

// removeUnneededImages removes images of unneededImages, except those that a task or a sandbox of this node names.
func (d *daemon) removeUnneededImages(ctx context.Context, unneeded []containerd.Unused) (removed []containerd.Image, err error) {
	for _, u := range unneeded {
		a, err := d.awaitAgent(ctx)
		if err != nil {
			return removed, err
		}
		usesImage := func(sb model.Sandbox) bool {
			ref, err := model.ParseImage(sb.Spec.Task.Image())
			return err == nil && slices.Contains(imageKeys(u.Image), ref.Key())
		}
		needed := func() bool { return slices.ContainsFunc(allSandboxes(a), usesImage) }
		gone, err := d.containers.RemoveUnused(ctx, u, needed)
		if err != nil {
			return removed, err
		}
		if gone {
			removed = append(removed, u.Image)
		}
		if gone && u.ByHand {
			d.releaseTag(ctx, u.Ref)
		}
	}
	return removed, nil
}

func (s imagesServer) PruneImages(ctx context.Context, req *pb.PruneImagesRequest) (*pb.ImageList, error) {
	unneeded, err := s.d.unneededImages(ctx, func(u containerd.Unused) bool {
		old := req.GetUntil() == nil || u.Created.Before(req.GetUntil().AsTime())
		chosen := len(req.GetDigests()) == 0 || slices.Contains(req.GetDigests(), u.Ref.Digest)
		return (req.GetAll() || u.Ref.Tag == "") && old && chosen
	})
	if err != nil {
		return nil, engineErrorToStatus(err)
	}
	removed, err := s.d.removeUnneededImages(ctx, unneeded)
	return &pb.ImageList{Images: imagesToProto(removed...), Reclaimed: s.d.reclaimedBytes(ctx, removed)}, engineErrorToStatus(err)
}
