package ops

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ImageTags returns the API for the managers' records of loaded tags.
func (c Client) ImageTags(ctx context.Context) (pb.ImageTagsClient, error) {
	conn, err := c.Dial(ctx)
	return pb.NewImageTagsClient(conn), err
}

// keepsNoRecords reports whether an error is that of a node that is no manager.
func keepsNoRecords(err error) bool { return status.Code(err) == codes.FailedPrecondition }

// ResolveTag returns the version of a tag for a service whose image is before, or empty. See package imagetags.
func (c Client) ResolveTag(ctx context.Context, ref model.ImageRef, pull model.PullPolicy, before string,
) (*pb.ResolveImageResponse, error) {
	for {
		facts, err := c.tagFacts(ctx, ref, pull)
		if err != nil {
			return nil, err
		}
		if !facts.HasLoads() {
			return c.resolvePulled(ctx, ref, pull)
		}
		if was, _ := model.ParseImage(before); was.Short() == ref.Short() {
			facts.Running = was.Digest
		}
		var registry imagetags.Registry
		if facts.NeedsRegistry() {
			registry = c.askRegistry(ctx, ref)
		}
		choice, err := facts.Choose(registry)
		if err == nil {
			err = c.reportTag(ctx, facts, registry.Answer())
		}
		if status.Code(err) != codes.Aborted {
			return choice, err
		}
	}
}

// resolvePulled is ResolveTag for a tag without a loaded image. If the registry fails, the node offers its copy. That
// does not count, because it may be older than the last push.
func (c Client) resolvePulled(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
) (*pb.ResolveImageResponse, error) {
	r, err := c.resolveImage(ctx, ref, pull)
	if r.GetRegistryError() != "" {
		return nil, wire.Failed(model.CauseCode(r.GetRegistryCause()), r.GetRegistryError())
	}
	return r, err
}

func (c Client) tagFacts(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
) (imagetags.Facts, error) {
	facts := imagetags.Facts{Ref: ref, Pull: pull}
	conn, err := c.Dial(ctx)
	if err != nil || pull == model.PullAlways || ref.Digest != "" {
		return facts, err
	}
	r, err := pb.NewImageTagsClient(conn).GetTag(ctx, &pb.GetTagRequest{Name: ref.String(), Copies: true})
	if keepsNoRecords(err) {
		facts.Found, _ = pb.NewRelayClient(conn).FindImage(ctx, &pb.ObjectRef{Ref: ref.String()})
		return facts, nil
	}
	if err != nil {
		return facts, err
	}
	facts.Found = r.GetCopies()
	facts.Missing = r.GetMissing()
	facts.Tag, err = wire.ImageTagFromProto(r.GetTag())
	return facts, err
}

func (c Client) askRegistry(ctx context.Context, ref model.ImageRef) imagetags.Registry {
	ctx, cancel := context.WithTimeout(ctx, imagetags.RegistryTimeout)
	defer cancel()
	r, err := c.resolveImage(ctx, ref, model.PullAlways)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("image %s: no answer from the registry within %s", ref, imagetags.RegistryTimeout)
	}
	return imagetags.Registry{Digest: r.GetDigest(), Platforms: r.GetPlatforms(), Volumes: r.GetVolumes(), Err: err}
}

// reportTag tells the managers the answer of a registry, if that changes their record.
func (c Client) reportTag(ctx context.Context, facts imagetags.Facts, answer *pb.RegistryAnswer) error {
	if !imagetags.IsNews(facts.Tag, answer) && facts.ToRecord() == nil {
		return nil
	}
	tags, err := c.ImageTags(ctx)
	if err != nil {
		return err
	}
	req := &pb.ReportTagRequest{Name: facts.Ref.String(), Version: facts.Tag.Meta.Updated, Registry: answer}
	_, err = tags.ReportTag(ctx, req)
	if status.Code(err) == codes.PermissionDenied { // the read-only role can only make a dry run
		return nil
	}
	return err
}

// RecordTag makes an image that some nodes have just got the meaning of its tag. It adds the registry's answer to req.
// It reports false if Dial leads to no manager that keeps records.
func (c Client) RecordTag(ctx context.Context, req *pb.RecordTagRequest) (bool, error) {
	ref, err := model.ParseImage(req.GetName())
	if err != nil {
		return false, err
	}
	tags, err := c.ImageTags(ctx)
	if err != nil {
		return false, err
	}
	if _, err := tags.GetTag(ctx, &pb.GetTagRequest{Name: req.GetName()}); keepsNoRecords(err) {
		return false, nil
	}
	if c.Unrelayed != nil { // no worker speaks for the registry
		ctx, c = c.Unrelayed(ctx)
	}
	req.Registry = c.askRegistry(ctx, ref).Answer()
	if _, err := tags.RecordTag(ctx, req); err != nil {
		return false, imagetags.NotRecorded(ref, err)
	}
	return true, nil
}

// TagImage gives an image another name. node is empty unless the client's requests are relayed to it. unused is a
// warning if the name still means another image in the cluster.
func (c Client) TagImage(ctx context.Context, image, name, node string) (unused string, err error) {
	local, err := c.Local(ctx)
	if err != nil {
		return "", err
	}
	if node != "" {
		c.ShareTag(ctx, image, node)
	}
	tagged, err := local.TagImage(ctx, &pb.TagImageRequest{Ref: image, Name: name})
	if err != nil || node == "" || tagged.GetDigest() == "" {
		return tagged.GetWarning(), err
	}
	recorded, err := c.RecordTag(ctx, &pb.RecordTagRequest{
		Name: name, Digest: tagged.GetDigest(), Platforms: tagged.GetPlatforms(), Nodes: []string{node},
	})
	if err != nil || recorded {
		return "", err
	}
	return tagged.GetWarning(), nil
}

// ShareTag lets a node fetch the image that the managers have recorded under a name. If that fails, the node says what
// it lacks.
func (c Client) ShareTag(ctx context.Context, name, node string) {
	tags, err := c.ImageTags(ctx)
	if err != nil {
		return
	}
	if r, _ := tags.GetTag(ctx, &pb.GetTagRequest{Name: name}); r.GetTag() != nil && !r.GetUnconfirmed() {
		_, _ = tags.ShareTag(ctx, &pb.ShareTagRequest{Name: name, Node: node})
	}
}
