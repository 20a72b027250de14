//go:build !linux || client

package ops

import (
	"context"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// resolveRemotely lets the manager's node ask the registry.
func (c Client) resolveRemotely(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
	return c.resolveOnManager(ctx, req)
}
