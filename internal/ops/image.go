package ops

import (
	"context"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// PinImage adds the current digest to the image of a container, so that all tasks of a service run the same one.
// Without a node's daemon, it asks the registry itself. There may be a warning even if there is an error.
func (c Client) PinImage(ctx context.Context, container *swarmnet.Container) (warning string, err error) {
	ref, err := swarmnet.ParseImage(container.Image)
	if err != nil || ref.Digest != "" {
		return "", err
	}
	if conn, remote := c.nodeConn(ctx); remote == nil {
		var r *pb.ResolveImageResponse
		r, err = pb.NewImagesClient(conn).ResolveImage(ctx,
			&pb.ImageRequest{Image: container.Image, Pull: wire.PullPolicyToProto(container.Pull)})
		ref.Digest, warning = r.GetDigest(), r.GetWarning()
	} else if container.Pull != swarmnet.PullNever {
		ref.Digest, err = containerd.Registries{}.Resolve(ctx, ref)
	}
	if err == nil {
		container.Image = ref.String()
	}
	return warning, err
}
