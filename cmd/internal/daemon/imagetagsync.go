package daemon

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A load is an image that a user has loaded or tagged through a manager. The managers record the loads of each tag, so
// that the tag means the same image on all nodes: see model.ImageTag. Once a new image is pushed to the tag in its
// registry, the tag has moved, and its loads no longer count.
//
// A tag's image on this node is Loaded if a user has loaded or tagged it on any node, and LoadedHere if that was on
// this node.

// tagSyncResult is the result of syncTag.
type tagSyncResult struct {
	settled bool   // the managers' record has decided; unless there is an error, the node has that image
	note    string // for the user
}

// syncTag points a tag on this node at the image that the tag means in the cluster. It fetches that image if necessary.
func (d *daemon) syncTag(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
	progress containerd.Progress) (tagSyncResult, error) {
	if ref.Digest != "" || pull == model.PullAlways { // the digest or the registry decides
		return tagSyncResult{}, nil
	}
	local, err := d.containers.Tagged(ctx, ref)
	if err != nil {
		return tagSyncResult{}, err
	}
	record := d.readTag(ctx, ref)
	// If no manager with a quorum has answered, an empty record proves nothing. So keep a loaded image.
	if record.unconfirmed && len(record.Loads) == 0 && local.Loaded {
		return tagSyncResult{note: mayBeOldNote(ref)}, nil
	}
	tagBefore := record.ImageTag
	record.ImageTag = d.compareWithRegistry(ctx, ref, pull, record.ImageTag)
	load, hasLoad := loadForThisNode(record.ImageTag)
	localIsFormerLoad := local.Loaded && imagetags.Superseded(record.ImageTag, local.Digest)
	movedInRegistry := len(record.Loads) < len(tagBefore.Loads) // compareWithRegistry has dropped the loads
	switch {
	case hasLoad && record.withheld && local.Digest != load.Digest:
		// This worker lacks the load, and the managers withhold it. A worker may fetch a load only if it has got one of
		// the tag's current loads, an admin has used the tag there, or a service could. This one can go on with an
		// image that was loaded here, or with the registry's.
		note := fmt.Sprintf("the cluster's %s was %s, and this worker may not fetch it before an admin has used it "+
			"here: run `swarmnet --node %s run --image %[1]s …` through a manager",
			ref, imagetags.Source(load), d.cfg.Hostname)
		// The node's image is outdated if the record says so, or if it is a copy of an earlier load from another node.
		localIsOutdated := localIsFormerLoad || (local.Loaded && !local.LoadedHere)
		noOtherSource := local.Digest == "" && record.RegistryDigest == ""
		if localIsOutdated || noOtherSource {
			return tagSyncResult{}, errors.New(note)
		}
		return tagSyncResult{note: note}, nil
	case hasLoad:
		return d.useLoadedImage(ctx, ref, record, load, local, progress)
	case localIsFormerLoad && pull == model.PullNever:
		return tagSyncResult{}, formerLoadError(ref)
	case movedInRegistry: // pull the pushed image, and tell the user that the loads have ended
		_, err := d.containers.Pull(ctx, ref, model.PullAlways, progress)
		return tagSyncResult{settled: true, note: imagetags.Ended(tagBefore)}, err
	case localIsFormerLoad: // the loads ended earlier: replace the leftover by the registry's image
		im, err := d.containers.Pull(ctx, ref, model.PullAlways, progress)
		if err != nil {
			return tagSyncResult{}, fmt.Errorf("%w; %w", err, formerLoadError(ref))
		}
		return tagSyncResult{settled: true, note: imagetags.Describe(im.Ref.String(), imagetags.FromRegistry)}, nil
	}
	return tagSyncResult{}, nil // no load applies, so the node decides
}

// useLoadedImage points a tag on this node at a load of the managers' record. local is the tag's image so far.
func (d *daemon) useLoadedImage(ctx context.Context, ref model.ImageRef, record tagRecord, load model.ImageLoad,
	local containerd.Tagged, progress containerd.Progress) (tagSyncResult, error) {
	// Fetch the load from other nodes. Allow the registry only if it has the same image.
	pull := model.PullNever
	if record.RegistryDigest == load.Digest {
		pull = model.PullMissing
	}
	err := d.containers.TakeLoad(ctx, ref, load, pull, progress)
	if errors.Is(err, containerd.ErrNotFound) {
		err = imagetags.Missing(ref, load)
	}
	out := tagSyncResult{settled: true}
	if record.unconfirmed {
		out.note = mayBeOldNote(ref)
	}
	if err != nil || local.Digest == load.Digest {
		return out, err
	}
	wake.Up(d.imageSweepWake) // the tag's previous image may be unneeded now
	out.note = imagetags.Describe(ref.String()+"@"+load.Digest, imagetags.Source(load))
	// Warn if that replaces an image which was loaded only on this node, unknown to the managers.
	if local.LoadedHere && !imagetags.Knows(record.ImageTag, local.Digest) {
		out.note += "; " + imagetags.Unused(ref, d.cfg.Hostname, local.Digest)
	}
	return out, nil
}

// syncTagForTask is syncTag before the start of a task. It returns false if the managers' record has not decided. The
// container engine calls it through its hook Follow.
func (d *daemon) syncTagForTask(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
	progress containerd.Progress) (bool, error) {
	result, err := d.syncTag(ctx, ref, pull, progress)
	if result.note != "" && err == nil {
		d.log.Info("the tag of a task was looked up", "detail", result.note)
	}
	return result.settled, err
}

// syncTagByName is syncTag for a command that takes a tag or an id. It asks no registry.
func (d *daemon) syncTagByName(ctx context.Context, name string) error {
	ref, parseErr := model.ParseImage(name)
	if parseErr != nil {
		return nil //nolint:nilerr // it may be an id
	}
	_, err := d.syncTag(ctx, ref, model.PullNever, func(_, _ int64) {})
	return err
}

// compareWithRegistry returns the record of a tag, without its loads if the tag has moved in the registry.
//
// A manager also stores the registry's answer, unless the registry did not answer at the last load (RegistryAssumed).
// In that case, the user must be warned that the push may be older than the load. Storing the answer would clear the
// flag and the loads, from which the next deploy derives that warning.
func (d *daemon) compareWithRegistry(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
	tag model.ImageTag) model.ImageTag {
	facts := imagetags.Facts{Ref: ref, Pull: pull, Tag: tag}
	// If the registry has never answered for the tag, there is no earlier digest to compare with.
	if len(tag.Loads) == 0 || !facts.NeedsRegistry() || imagetags.NeverAnswered(tag) {
		return tag
	}
	answer := askRegistry(ctx, d.containers.Registries.Optional(), ref).Answer()
	// See applies the answer to a record, and IsNews reports whether that changes it.
	if mgr, err := d.manager(); err == nil && imagetags.IsNews(tag, answer) && !tag.RegistryAssumed {
		req := &pb.ReportTagRequest{Name: tag.Name, Version: tag.Meta.Updated, Registry: answer}
		_, _ = mgr.ImageTagsServer().ReportTag(ctx, req) // the next deploy reports it again
	}
	return imagetags.See(tag, answer)
}

// loadForThisNode returns the newest load that this node can run.
func loadForThisNode(tag model.ImageTag) (model.ImageLoad, bool) {
	runsHere := func(platform string) bool { return model.RunsOn(platform, runtime.GOARCH) }
	for _, l := range tag.Loads {
		if len(l.Platforms) == 0 || slices.ContainsFunc(l.Platforms, runsHere) {
			return l, true
		}
	}
	return model.ImageLoad{}, false
}

// resolveTag returns the digest for a tag. The managers' record decides if it has loads. Otherwise the registry and
// this node's copy decide.
func (d *daemon) resolveTag(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
) (*pb.ResolveImageResponse, error) {
	var local containerd.Tagged
	if pull != model.PullAlways {
		local, _ = d.containers.Tagged(ctx, ref) // a manager needs no containerd
		tag := d.compareWithRegistry(ctx, ref, pull, d.readTag(ctx, ref).ImageTag)
		if len(tag.Loads) > 0 {
			return imagetags.Facts{Ref: ref, Tag: tag}.Choose(imagetags.Registry{}) // no new answer of the registry
		}
		if local.Loaded && imagetags.Superseded(tag, local.Digest) {
			if pull == model.PullNever {
				return nil, formerLoadError(ref)
			}
			pull = model.PullAlways
			local = containerd.Tagged{}
		}
	}
	// If the registry fails, the node's copy counts. warning is then an error that wraps the registry's.
	found, warning, err := d.containers.ResolveTag(ctx, ref, pull)
	out := &pb.ResolveImageResponse{Digest: found.Digest, Platforms: found.Platforms, Source: imagetags.FromRegistry}
	if found.Complete {
		out.Volumes = &pb.VolumeNames{Names: found.Volumes}
	}
	if warning != nil {
		out.Warning = warning.Error()
	}
	if warning != nil || local.LoadedHere || pull == model.PullNever {
		out.Source = "the copy on " + d.cfg.Hostname
	}
	if failure := errors.Unwrap(warning); failure != nil {
		cause := model.CauseOf(failure)
		out.RegistryError, out.RegistryCause, out.RegistrySubject = failure.Error(), string(cause.Code), cause.Subject
	}
	return out, err
}

func formerLoadError(ref model.ImageRef) error {
	return fmt.Errorf("this node's %s is a former load: pull it, load it through a manager, or give its digest", ref)
}

func mayBeOldNote(ref model.ImageRef) string {
	return fmt.Sprintf("the managers do not answer, so this node's %s may be old", ref)
}
