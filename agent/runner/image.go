package runner

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
)

// progressInterval is the least time between two reports of a pull, because the managers store each.
const progressInterval = 2 * time.Second

// Images provides the images of containers.
type Images interface {
	// Fetch returns when the container of a task can be created. It reports the bytes of a download to progress.
	Fetch(ctx context.Context, id swarmnet.TaskID, c swarmnet.Container, progress func(done, total int64)) error
}

// fetch gets the image for one run of a task. It has its own goroutine, so that a download delays neither other starts
// nor a stop.
type fetch struct {
	run    uint64
	cancel context.CancelFunc
	state  atomic.Pointer[task.Image]
}

// image returns the state of a task's image, and fetches it while the task waits for its start.
func (r *runner) image(ctx context.Context, want desired.Task, w executor.Status) task.Image {
	waits := w.Phase == executor.Absent && want.Desired < swarmnet.DesireDraining &&
		want.Status.State < swarmnet.TaskRunning
	if !waits || r.fetch != nil && r.fetch.run != r.sandboxRun {
		r.endFetch()
	}
	if !waits || want.Spec.Container == nil {
		return task.Image{}
	}
	if r.fetch == nil {
		f := &fetch{run: r.sandboxRun}
		ctx, f.cancel = context.WithCancel(ctx)
		f.state.Store(&task.Image{Missing: true})
		r.fetch = f
		go r.fetchImage(ctx, f, *want.Spec.Container)
	}
	return *r.fetch.state.Load()
}

func (r *runner) fetchImage(ctx context.Context, f *fetch, c swarmnet.Container) {
	var told time.Time
	err := r.cfg.Images.Fetch(ctx, r.id, c, func(done, total int64) {
		if time.Since(told) >= progressInterval {
			told = time.Now()
			text := fmt.Sprintf("%s: %d%% of %.1f MB", swarmnet.PullingMessage, done*20/total*5, float64(total)/1e6)
			f.state.Store(&task.Image{Missing: true, Progress: text})
			r.poke()
		}
	})
	if ctx.Err() == nil {
		f.state.Store(&task.Image{Err: err})
		r.poke()
	}
}

func (r *runner) endFetch() {
	if r.fetch != nil {
		r.fetch.cancel()
		r.fetch = nil
	}
}
