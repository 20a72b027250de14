//go:build linux && !client

package ops

import (
	"context"

	"github.com/swarmnet/swarmnet/internal/storage/imagetags"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// resolveRemotely asks the registry from this machine.
func (Client) resolveRemotely(ctx context.Context, req *pb.ImageRequest) (*pb.ResolveImageResponse, error) {
	ref, err := model.ParseImage(req.GetImage())
	if err == nil {
		ref.Digest, err = registry.Client{}.Resolve(ctx, ref)
	}
	if err != nil {
		return nil, err
	}
	var registries registry.Client
	out := &pb.ResolveImageResponse{
		Digest: ref.Digest, Platforms: registries.Platforms(ctx, ref), Source: imagetags.FromRegistry,
	}
	if req.GetVolumes() {
		if paths, err := registries.ImageVolumes(ctx, ref); err == nil {
			out.Volumes = &pb.VolumeNames{Names: paths}
		}
	}
	return out, nil
}
