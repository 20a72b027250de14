package agent

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// adoptRetry is the time between two attempts to read the image of a running task.
const adoptRetry = 30 * time.Second

// filler is the runner.Filler of a node with containers.
type filler struct{ *Volumes }

func (v *Volumes) filler() runner.Filler {
	if v.inventory == nil {
		return nil
	}
	return filler{v}
}

func (f filler) Check(ctx context.Context, t model.Task) error {
	return f.a.cfg.Workloads.Containers.CheckVolumes(ctx, t)
}

func (f filler) Fill(ctx context.Context, t model.Task, awaitUnused func(model.Mount) bool) error {
	for _, name := range anonymousVolumes(t) {
		if err := f.inventory.DropStaleDumps(ctx, name); err != nil {
			return err
		}
	}
	return f.a.cfg.Workloads.Containers.FillVolumes(ctx, t, awaitUnused)
}

func (f filler) Adopt(ctx context.Context, t model.Task) {
	for f.a.isWorkloadRunning(t.ID) {
		err := f.a.cfg.Workloads.Containers.AdoptVolumes(ctx, t)
		if err == nil || !wake.Sleep(ctx, adoptRetry) {
			return
		}
		f.a.cfg.Logger.Debug("cannot compare a task's volumes with its image", "task", t.Name(), "err", err)
	}
}

func anonymousVolumes(t model.Task) (names []string) {
	for _, m := range t.Spec.Mounts {
		if m.Anonymous() {
			names = append(names, m.Source)
		}
	}
	return names
}
