package project

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// admit gives a container swarmnet's socket, and refuses a container that would miss its data. That must happen at its
// creation, because Compose removes the old container before it starts the new one.
func (l Launcher) admit(ctx context.Context, t *model.TaskSpec) error {
	asService, err := model.ServiceSpec{Task: *t}.WithDockerSocket(model.ServiceSpec{})
	if err != nil {
		return err
	}
	t.Mounts = asService.Task.Mounts
	project := t.Labels[ops.ProjectLabel]
	if project == "" { // such as buildx's builder, which has a cache on each node
		return nil
	}
	if err := l.checkNoStack(ctx, project); err != nil {
		return err
	}
	if err := l.checkBinds(ctx, *t); err != nil {
		return err
	}
	return l.checkVolumes(ctx, *t)
}

// checkNoStack keeps a project from the volumes of a running stack, which have the same names.
func (l Launcher) checkNoStack(ctx context.Context, project string) error {
	all, err := l.Client.Sandboxes(ctx)
	for _, s := range all {
		if project != "" && s.Service != "" && s.Spec.Task.Labels[dnsnames.LabelStack] == project {
			return fmt.Errorf("stack %s runs on %s: run `swarmnet stack rm %[1]s` first, or choose another project "+
				"name with -p", project, l.Node.GetHostname())
		}
	}
	return err
}

// checkBinds refuses a source that the node would create as an empty folder, although the user means their own files.
func (l Launcher) checkBinds(ctx context.Context, t model.TaskSpec) error {
	var sources []string
	for _, m := range t.Mounts {
		substituted := m.DockerAPI != "" || m.Source == model.DockerVolumes
		if m.Type == model.MountBind && !substituted {
			sources = append(sources, m.Source)
		}
	}
	if !l.Elsewhere || sources == nil {
		return nil
	}
	conn, err := l.Client.Dial(ctx)
	if err != nil {
		return err
	}
	id, name := l.Node.GetNodeId(), l.Node.GetHostname()
	found, err := pb.NewControlClient(conn).FindPaths(ctx, &pb.FindPathsRequest{Paths: sources, Node: id})
	if err != nil {
		return err
	}
	states := found.GetNodes()[id].GetStates()
	if len(states) != len(sources) {
		return fmt.Errorf("cannot ask %s about %s: %s", name, sources[0], found.GetNodes()[id].GetError())
	}
	if i := slices.Index(states, pb.PathState_PATH_STATE_MISSING); i >= 0 {
		return fmt.Errorf("%s has no %s, and files are not uploaded: use a named volume, create that path on %[1]s, "+
			"or run the command there", name, sources[i])
	}
	return nil
}

func (l Launcher) checkVolumes(ctx context.Context, t model.TaskSpec) error {
	names := ordered.Map(t.LocalVolumes(), func(u model.VolumeUse) string { return u.Name })
	conn, err := l.Client.Dial(ctx)
	if err != nil || len(names) == 0 {
		return err
	}
	checked, err := pb.NewImagesClient(conn).CheckVolumes(ctx, &pb.VolumeNames{Names: names})
	here := l.Node.GetHostname()
	for _, name := range names {
		if node := checked.GetCurrentOn()[name]; node != "" {
			return fmt.Errorf("the data of volume %s is on %s: use --node %[2]s, run `swarmnet volume move %[1]s "+
				"%[3]s`, restore a backup with `swarmnet volume import --activate`, or choose another project "+
				"name with -p", name, node, here)
		}
		if dir := checked.GetInDocker()[name]; dir != "" { // a node of the previous release does not refuse it
			return model.InDockerError(name, here, dir)
		}
	}
	return err
}
