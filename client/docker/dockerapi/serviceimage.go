package dockerapi

import (
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// checkImage refuses two updates that give a service another version of its tag by accident:
//   - Docker's clients only warn of a failed lookup, and send the tag alone. Each node would then run its own copy.
//   - A deploy would replace its stack's build by a loaded image, which another stack may have built.
func (c *call) checkImage(next model.TaskSpec, old model.ServiceSpec, deploys bool) error {
	image, before := next.Image(), old.Task.Image()
	tag, _, isPinned := strings.Cut(image, "@")
	leavesBuild := deploys && ownlabels.RunsOwnBuild(old)
	if image == before || !ops.HasVersionOf(before, image) || isPinned && !leavesBuild {
		return nil
	}
	found := model.TaskSpec{Container: &model.Container{Image: tag, Pull: next.Container.Pull}}
	pin, err := c.ops.PinTask(c.ctx, &found, before)
	switch {
	case err != nil && !isPinned:
		return invalid("%s: to keep the version that runs, deploy with --resolve-image changed, or update without --image",
			ops.Message(err))
	case leavesBuild && pin.IsLoaded() && found.Image() == image:
		return invalid("%s no longer means the build of %s, but another image (%s): deploy with --resolve-image changed, "+
			"or with `swarmnet stack deploy --build`", tag, old.Name, pin.Source)
	}
	return nil
}
