package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// checkBinds returns an error if the destination lacks the source of a bind mount, so that a task could not start
// there.
func (m mover) checkBinds(ctx context.Context, tasks []model.Task) error {
	to, _ := m.m.View().Node(m.To)
	users := map[string]string{}
	for _, t := range tasks {
		for _, mount := range t.SpecOn(to).Mounts {
			if mount.Type == model.MountBind && !mount.CreateSource && mount.DockerAPI == "" {
				users[mount.Source] = t.SlotName()
			}
		}
	}
	find, done := m.m.NodePaths()
	defer done()
	for paths := range slices.Chunk(slices.Sorted(maps.Keys(users)), limits.BindsInReport) {
		found, err := find(ctx, to, &pb.FindPathsRequest{Paths: paths})
		if err != nil {
			return err
		}
		if i := slices.Index(found.GetStates(), pb.PathState_PATH_STATE_MISSING); i >= 0 && i < len(paths) {
			return fmt.Errorf("%s mounts %s, which %s lacks: copy it there first", users[paths[i]], paths[i], m.to)
		}
	}
	return nil
}

// chooseFolders lets both nodes record where the folders of the tasks are now, for a later deploy or a restore.
func (m mover) chooseFolders(ctx context.Context, tasks []model.Task) {
	find, done := m.m.NodePaths()
	defer done()
	for id, leftFor := range map[model.NodeID]string{m.To: "", m.From: m.to} {
		n, _ := m.m.View().Node(id)
		req := &pb.FindPathsRequest{Choose: true, LeftFor: leftFor, Time: timestamppb.Now()}
		for _, t := range tasks {
			for _, mount := range binds.Watched(t.Spec) {
				if !mount.ReadOnly {
					req.Paths = append(req.Paths, mount.Source)
				}
			}
		}
		if req.Paths == nil {
			return
		}
		if _, err := find(ctx, n, req); err != nil {
			m.say("%s has not recorded the move of the folders: check them after a restore of the cluster", n.Name())
		}
	}
}
