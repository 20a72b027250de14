package daemon

import (
	"context"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
)

// reclaimedBytes returns the bytes that the removal of some images has freed, or 0 if containerd cannot tell.
func (d *daemon) reclaimedBytes(ctx context.Context, removed []containerd.Image) int64 {
	if len(removed) == 0 {
		return 0
	}
	left, err := d.containers.Images(ctx)
	if err != nil {
		return 0
	}
	return unsharedSize(removed, left)
}

// unsharedSize returns the size of the layers of some images that none of the others has. Each layer counts once.
func unsharedSize(images, others []containerd.Image) (size int64) {
	seen := map[string]bool{}
	for _, im := range others {
		for _, layer := range im.Layers {
			seen[layer.Digest.String()] = true
		}
	}
	for _, im := range images {
		for _, layer := range im.Layers {
			if !seen[layer.Digest.String()] {
				size += layer.Size
			}
			seen[layer.Digest.String()] = true
		}
	}
	return size
}
