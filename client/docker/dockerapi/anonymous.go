package dockerapi

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// Docker's clients read a service as they have written it. So they see neither the names of its anonymous volumes, nor
// the mounts that a deploy has added for the VOLUMEs of its image.

// imageTimeout limits the search for an image's VOLUMEs, because Docker's client cannot say that no registry is in reach.
const imageTimeout = 15 * time.Second

func hasMountAt(d swarm.ServiceSpec, target string) bool {
	c := d.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return m.Target == target })
}

// withHiddenVolumes returns the mounts of next with the anonymous volumes of old that Docker's client has not seen.
func withHiddenVolumes(next, old model.ServiceSpec) []model.Mount {
	if !slices.ContainsFunc(old.Task.Mounts, model.Mount.Anonymous) {
		return next.Task.Mounts
	}
	mounts, seen := slices.Clone(next.Task.Mounts), dockerspec.ToDocker(old)
	for _, m := range old.Task.Mounts {
		covers := func(o model.Mount) bool { return binds.Within(m.Target, o.Target) }
		if m.Anonymous() && !hasMountAt(seen, m.Target) && !slices.ContainsFunc(next.Task.Mounts, covers) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// nameVolumes gives a service of `docker stack deploy` the anonymous volumes that `swarmnet stack deploy` would. sent is
// the request, and old the stored spec or the zero value.
func (c *call) nameVolumes(spec *model.ServiceSpec, sent swarm.ServiceSpec, old model.ServiceSpec,
) (warnings []string, err error) {
	if spec.Task.Container == nil || spec.Mode.IsJob() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, imageTimeout)
	defer cancel()
	image, err := c.ops.ImageVolumes(ctx, spec.Task.Container, true)
	// A tag alone is also what --resolve-image never sends.
	isNewDigest := strings.Contains(spec.Task.Image(), "@") && spec.Task.Image() != old.Task.Image()
	if err != nil && isNewDigest {
		return nil, invalid("%s: its VOLUMEs are unknown, so deploy again later, or load the image into a node",
			ops.Message(err))
	}
	listed := slices.DeleteFunc(slices.Clone(spec.Task.Mounts), func(m model.Mount) bool {
		return m.Anonymous() && !hasMountAt(sent, m.Target)
	})
	if old.Name == "" {
		return stack.NameVolumes(spec, listed, nil, image), nil
	}
	return stack.NameVolumes(spec, listed, &old, image), nil
}
