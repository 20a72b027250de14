package dockerapi

import (
	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// inheritMounts adds the mounts for VolumesFrom to a new container. h may be nil.
func (c *call) inheritMounts(api nodeAPI, t *model.TaskSpec, h *container.HostConfig) error {
	if h == nil {
		return nil
	}
	sources, err := ordered.Convert(h.VolumesFrom, func(text string) (ops.MountSource, error) {
		source, err := ops.ParseMountSource(text)
		if err == nil {
			_, err = c.findBox(api, source.Ref)
		}
		return source, err
	})
	if err == nil {
		t.Mounts, err = c.ops.InheritMounts(c.ctx, t.Mounts, sources)
	}
	if err == nil || status.Code(err) == codes.PermissionDenied {
		return err
	}
	return invalid("HostConfig.VolumesFrom: %s", ops.Message(err)) // clients take 404 for a missing image
}
