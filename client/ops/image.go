package ops

import (
	"cmp"
	"context"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Pin explains the image of a task.
type Pin struct {
	Source  string // of its digest, for people
	Warning string
	Volumes *pb.VolumeNames // that it declares; nil if the lookup has not told
}

// IsLoaded reports whether a tag was resolved to an image that no registry has named.
func (p Pin) IsLoaded() bool { return p.Source != "" && p.Source != imagetags.FromRegistry }

// Unchanged is the Source of a digest that a service keeps.
const Unchanged = "as before"

// HasVersionOf reports whether a service's image is pinned, and has the tag of another image.
func HasVersionOf(has, other string) bool {
	pinned, _ := model.ParseImage(has)
	ref, _ := model.ParseImage(other)
	return pinned.Digest != "" && pinned.Short() == ref.Short()
}

// PinTask adds the current digest to the image of a task, so that all tasks of a service run the same one. before is
// the service's present image, or empty. The task gets the image's platforms, unless the image stays the same.
func (c Client) PinTask(ctx context.Context, task *model.TaskSpec, before string) (Pin, error) {
	ref, err := model.ParseImage(task.Image())
	if err != nil {
		return Pin{}, err
	}
	login, err := c.Login(ctx, task.Container)
	if err != nil {
		return Pin{}, err
	}
	ctx = registry.WithLogin(ctx, login)
	var pin Pin
	r := &pb.ResolveImageResponse{Digest: ref.Digest}
	if ref.Digest == "" {
		r, err = c.ResolveTag(ctx, ref, task.Container.Pull, before)
		pin = Pin{Source: cmp.Or(r.GetSource(), "resolved by this node"), Warning: r.GetWarning(), Volumes: r.GetVolumes()}
	}
	ref.Digest = r.GetDigest()
	if err != nil {
		return Pin{}, err
	}
	task.Container.Image = ref.String()
	if task.Container.Image != before {
		task.Placement.Platforms = model.PlacementPlatforms(r.GetPlatforms())
	}
	return pin, nil
}

// PollPin is PinTask for a deploy that has begun. It outlasts an election, and the loss of a manager that does the lookup.
func (c Client) PollPin(ctx context.Context, task *model.TaskSpec, before string) (Pin, error) {
	return repeat(ctx, c, isUnanswered, func() (Pin, error) { return c.PinTask(ctx, task, before) })
}

// resolveImage asks the node's daemon, if there is one.
func (c Client) resolveImage(ctx context.Context, ref model.ImageRef, pull model.PullPolicy,
) (*pb.ResolveImageResponse, error) {
	req := &pb.ImageRequest{Image: ref.String(), Pull: wire.PullPolicyToProto(pull), Volumes: true}
	if login, ok := registry.LoginOf(ctx, ref.Registry); ok {
		req.Login = wire.LoginToProto(login)
	}
	if conn, remote := c.nodeConn(ctx); remote == nil {
		return pb.NewImagesClient(conn).ResolveImage(ctx, req)
	}
	if pull == model.PullNever {
		return nil, nil
	}
	return c.resolveRemotely(ctx, req)
}

// resolveOnManager lets the daemon of the manager in use ask the registry.
func (c Client) resolveOnManager(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	node, err := relay.Dial(ctx, conn, "self")
	if err != nil {
		return nil, err
	}
	defer node.Close()
	return pb.NewImagesClient(node).ResolveImage(ctx, req)
}

// ImageVolumes returns the paths of the VOLUME instructions of an image for which no Pin has them. It asks the nodes
// first, and then the registry if that is allowed. It returns nil if the image cannot be read. That is an error only
// if the registry limits requests: a digest must also deploy while its registry is down, or open only to the nodes.
func (c Client) ImageVolumes(ctx context.Context, of *model.Container, askRegistry bool) (*pb.VolumeNames, error) {
	ref, err := model.ParseImage(of.Image)
	if err != nil {
		return nil, err
	}
	if conn, err := c.Dial(ctx); err == nil {
		found, _ := pb.NewRelayClient(conn).FindImage(ctx, &pb.ObjectRef{Ref: ref.String()})
		for _, image := range found.GetCopies() {
			if image.GetVolumes() != nil {
				return image.GetVolumes(), nil
			}
		}
	}
	if !askRegistry {
		return nil, nil
	}
	login, err := c.Login(ctx, of)
	if err != nil {
		return nil, err
	}
	r, err := c.resolveImage(registry.WithLogin(ctx, login), ref, of.Pull)
	if cmp.Or(model.CauseOf(err).Code, wire.CauseOf(err)) == model.CauseRateLimited {
		return nil, err
	}
	return r.GetVolumes(), nil
}
