package runner

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// progressInterval is the least time between two reports of a pull, because the managers store each.
	progressInterval = 2 * time.Second
	pullAttempts     = 5
)

// Images provides the images of containers.
type Images interface {
	// Fetch returns when the container of a task can be created. It reports the bytes of a download to progress.
	Fetch(ctx context.Context, id model.TaskID, c model.Container, progress func(done, total int64)) error
}

// imageFetch gets the image for one run of a task. It has its own goroutine, so that a download delays neither other
// starts nor a stop.
type imageFetch struct {
	run     uint64      // the runner's currentRun for which it was started
	login   model.Login // the registry's credentials
	cancel  context.CancelFunc
	state   atomic.Pointer[task.Image]
	volumes *volumeFill // nil unless the task has anonymous volumes
}

// ensureImage returns the state of a task's image, and fetches it while the task waits for its start.
func (r *runner) ensureImage(ctx context.Context, want desired.Task, workload executor.Status, login model.Login,
) task.Image {
	awaitsStart := workload.Phase == executor.Absent && want.Desired < model.DesireDraining &&
		want.Status.State < model.TaskRunning
	ofEarlierRun := r.fetch != nil && r.fetch.run != r.currentRun
	if !awaitsStart || ofEarlierRun {
		r.endFetch()
	}
	if !awaitsStart || want.Spec.Container == nil {
		return task.Image{}
	}
	if r.fetch == nil {
		f := &imageFetch{run: r.currentRun, login: login}
		ctx, f.cancel = context.WithCancel(registry.WithLogin(ctx, login))
		f.state.Store(&task.Image{Missing: true})
		r.fetch = f
		c := *want.Spec.Container
		// Unless PullChosen is set, the node asks the registry whether the tag of an image that it has is still
		// current. As in Docker, that happens only for services.
		c.PullChosen = c.PullChosen || want.Standalone()
		if r.fillsVolumes(want.Task) {
			f.volumes = newVolumeFill()
		}
		go r.fetchImage(ctx, f, want.Task, c)
	}
	return *r.fetch.state.Load()
}

// fetchImage fetches the image and stores the progress in f. It retries after temporary failures of the registry, until
// pullAttempts attempts in a row have downloaded nothing new.
func (r *runner) fetchImage(ctx context.Context, f *imageFetch, t model.Task, c model.Container) {
	storeState := func(state task.Image) {
		if ctx.Err() == nil {
			f.state.Store(&state)
			r.wakeUp()
		}
	}
	var reportedAt time.Time
	var mostBytes int64
	// idleAttempts counts such attempts, including the current one. Progress resets it.
	for idleAttempts := 1; ctx.Err() == nil; idleAttempts++ {
		err := r.cfg.Images.Fetch(ctx, r.id, c, func(done, total int64) {
			if done > mostBytes {
				mostBytes, idleAttempts = done, 0
			}
			if time.Since(reportedAt) >= progressInterval {
				reportedAt = time.Now()
				percent := done * 20 / total * 5 // in steps of 5
				text := fmt.Sprintf("%s: %d%% of %.1f MB", model.PullingMessage, percent, float64(total)/1e6)
				storeState(task.Image{Missing: true, Progress: text})
			}
		})
		if err == nil && f.volumes != nil {
			r.fillVolumes(ctx, f.volumes, t, func() { storeState(task.Image{}) })
			return
		}
		later, temporary := errors.AsType[*registry.LaterError](err)
		if !temporary || idleAttempts >= pullAttempts {
			storeState(task.Image{Err: err}) // the final result, which is a success if err is nil
			return
		}
		pause := time.Until(later.At)
		text := fmt.Sprintf("%s again in %v: %v", model.PullingMessage, pause.Round(time.Second), later)
		storeState(task.Image{Missing: true, Progress: text})
		wake.Sleep(ctx, pause)
	}
}

func (r *runner) endFetch() {
	if r.fetch != nil {
		r.fetch.cancel()
		r.fetch = nil
	}
}
