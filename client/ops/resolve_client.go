//go:build !linux || client

package ops

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// resolveRemotely lets the manager's node ask the registry.
func (c Client) resolveRemotely(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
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
