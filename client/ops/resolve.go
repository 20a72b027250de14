//go:build linux && !client

package ops

import (
	"context"
	"errors"

	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// resolveRemotely asks the registry from this machine. If that denies access, a service may have a login, which only
// the managers can use.
func (c Client) resolveRemotely(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
	ref, err := model.ParseImage(req.GetImage())
	if err != nil {
		return nil, err
	}
	found, err := registry.Client{}.Lookup(ctx, ref, "")
	if errors.Is(err, registry.ErrDenied) && req.GetLogin() == nil {
		if r, managerErr := c.resolveOnManager(ctx, req); managerErr == nil {
			return r, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &pb.ResolveImageResponse{
		Digest: found.Digest, Platforms: found.Platforms, Volumes: &pb.VolumeNames{Names: found.Volumes},
		Source: imagetags.FromRegistry,
	}, nil
}
