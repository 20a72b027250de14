package daemon

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// A load is an image that a user has loaded or tagged through a manager. The managers record the loads of each tag, so
// that it means the same image on all nodes. This file reads and writes that record, and imagetagsync.go applies it.

// tagRecord is the managers' answer about a tag.
type tagRecord struct {
	model.ImageTag
	// withheld means that this worker may not fetch the tag's loads. unconfirmed means that no manager with a quorum
	// has answered, so the record may be old.
	withheld, unconfirmed bool
}

// readTag returns the record of a tag. It is empty outside a cluster, and for an image with a digest.
func (d *daemon) readTag(ctx context.Context, ref model.ImageRef) tagRecord {
	m := d.currentMember()
	if m == nil || ref.Digest != "" {
		return tagRecord{}
	}
	req := &pb.GetTagRequest{Name: ref.String()}
	r, err := callImageTags(ctx, m, pb.ImageTagsServer.GetTag, pb.ImageTagsClient.GetTag, req)
	if err != nil {
		return tagRecord{unconfirmed: true}
	}
	tag, err := wire.ImageTagFromProto(r.GetTag())
	return tagRecord{tag, r.GetWithheld(), r.GetUnconfirmed() || err != nil}
}

// callImageTags calls a method of the service ImageTags: local on this node's own manager, or else remote on the
// manager of its session.
func callImageTags[Q, A any](ctx context.Context, m *member, local func(pb.ImageTagsServer, context.Context, Q) (*A, error),
	remote func(pb.ImageTagsClient, context.Context, Q, ...grpc.CallOption) (*A, error), req Q) (*A, error) {
	ctx, cancel := context.WithTimeout(ctx, imageRPCTimeout)
	defer cancel()
	if mgr := m.manager.Load(); mgr != nil {
		return local(mgr.ImageTagsServer(), ctx, req)
	}
	conn, _, err := m.dialSessionManager(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return remote(pb.NewImageTagsClient(conn), ctx, req)
}

// askRegistry returns the digest that a tag has in its registry now. The managers record it with each load. If it
// differs later, somebody has pushed a new image, which replaces the loads.
func askRegistry(ctx context.Context, r registry.Client, ref model.ImageRef) imagetags.Registry {
	ctx, cancel := context.WithTimeout(ctx, imagetags.RegistryTimeout)
	defer cancel()
	digest, err := r.Resolve(ctx, ref)
	return imagetags.Registry{Digest: digest, Err: err}
}

// recordLoad handles an image that this node has got under a tag. On a manager, it records the image as the tag's load.
// A worker cannot change the record, so it returns a warning if the tag means another image in the cluster.
func (d *daemon) recordLoad(ctx context.Context, image model.ImageRef) (warning string, err error) {
	defer wake.Up(d.imageSweepWake)
	tag := image
	tag.Digest = ""
	if tag.Tag == "" {
		return "", nil
	}
	mgr, managerErr := d.manager()
	if managerErr != nil {
		return d.tagMismatchWarning(ctx, image), nil
	}
	_, err = mgr.ImageTagsServer().RecordTag(ctx, &pb.RecordTagRequest{
		Name: tag.String(), Digest: image.Digest, Nodes: []string{"self"},
		Platforms: d.containers.Summary(ctx, image).Platforms,
		Registry:  askRegistry(ctx, d.containers.Registries, tag).Answer(),
	})
	if err != nil {
		return "", imagetags.NotRecorded(tag, err)
	}
	return "", nil
}

// tagMismatchWarning returns a warning if the managers have recorded another image under the tag of this node's image,
// or "".
func (d *daemon) tagMismatchWarning(ctx context.Context, image model.ImageRef) string {
	if image.Tag == "" {
		return ""
	}
	tag := image
	tag.Digest = ""
	record := d.readTag(ctx, tag)
	if len(record.Loads) == 0 || imagetags.Means(record.ImageTag, image.Digest) {
		return ""
	}
	return imagetags.Unused(tag, d.cfg.Hostname, image.Digest) // the text says that this node's image is not used
}

// recordLoads is recordLoad for the images of an archive.
func (d *daemon) recordLoads(ctx context.Context, loaded []containerd.Image) (*pb.ImageList, error) {
	warnings := make([]string, len(loaded))
	var g errgroup.Group
	g.SetLimit(imagetags.RecordsAtOnce)
	for i, im := range loaded {
		g.Go(func() (err error) {
			warnings[i], err = d.recordLoad(ctx, im.Ref)
			return err
		})
	}
	err := g.Wait()
	warnings = slices.DeleteFunc(warnings, func(line string) bool { return line == "" })
	return &pb.ImageList{Images: imagesToProto(loaded...), Warnings: warnings}, err
}

// containerdReportTimeout limits the wait for the managers to learn of this node's containerd. They may be unreachable.
const containerdReportTimeout = 5 * time.Second

// awaitContainerdReport waits until the managers know that this node has containerd, because they look for images only
// on such nodes. If containerd has just started, a load may finish before the agent has reported it.
func (d *daemon) awaitContainerdReport(ctx context.Context) {
	m := d.currentMember()
	if m == nil {
		return
	}
	isReported := func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.assignments.Nodes[m.assignments.Self].Description.Containerd != ""
	}
	ctx, cancel := context.WithTimeout(ctx, containerdReportTimeout)
	defer cancel()
	for !isReported() && wake.Sleep(ctx, 20*time.Millisecond) {
	}
}

// releaseTag tells the managers that a user has removed or replaced the image of a tag on this node.
func (d *daemon) releaseTag(ctx context.Context, ref model.ImageRef) {
	ref.Digest = ""
	m := d.currentMember()
	if m == nil || ref.Tag == "" || len(d.readTag(ctx, ref).Loads) == 0 {
		return
	}
	req := &pb.TagName{Name: ref.String()}
	if _, err := callImageTags(ctx, m, pb.ImageTagsServer.ReleaseTag, pb.ImageTagsClient.ReleaseTag, req); err != nil {
		d.log.Warn("the managers keep their record of a tag", "image", ref.String(), "err", err)
	}
}
