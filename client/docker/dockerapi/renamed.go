package dockerapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// refuseRenamed refuses a new service of a stack that repeats another one's writer of a volume. `docker stack deploy`
// sends one service at a time, so this is the only sign that a service was renamed, and the old one is left over.
func (c *call) refuseRenamed(spec model.ServiceSpec) error {
	stack, volumes := spec.Labels[compose.LabelStack], spec.Task.WritableVolumes()
	volumes = slices.DeleteFunc(volumes, func(name string) bool { return strings.Contains(name, ".Service") })
	if stack == "" || len(volumes) == 0 || !runsOne(spec) {
		return nil
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	all, err := ops.ListServices(c.ctx, control, &pb.Selector{MountSources: volumes}, "spec")
	for _, m := range all {
		o, _ := wire.ServiceSpecFromProto(m.GetSpec())
		if o.Labels[compose.LabelStack] == stack && o.Name != spec.Name && runsOne(o) && sameProgram(o.Task, spec.Task) {
			return fail(http.StatusConflict, "service %s runs the same program on %s: if it was renamed, "+
				"deploy with --prune; if both shall run, give them different environments", o.Name,
				volumename.In(spec.Task, volumes[0]))
		}
	}
	return err
}

func runsOne(s model.ServiceSpec) bool {
	return s.Mode == model.Replicated && s.Replicas == 1 && s.Task.Container != nil
}

// sameProgram reports whether two containers would do the same on the same node, whatever their images' versions are.
func sameProgram(a, b model.TaskSpec) bool {
	program := func(t model.TaskSpec) []any {
		image, _ := model.ParseImage(t.Image())
		var files []string
		for _, s := range t.Secrets {
			files = append(files, s.Name)
		}
		return []any{
			image.Repository(), t.Container.Entrypoint, t.Command, t.Env, t.Mounts, t.Placement.Constraints, files,
		}
	}
	return reflect.DeepEqual(program(a), program(b))
}
