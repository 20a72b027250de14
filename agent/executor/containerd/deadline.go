package containerd

import (
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

// fillInterval is the interval at which the filling of volumes extends the deadline of a start.
const fillInterval = 5 * time.Second

var errStuck = model.CauseStuck.Errorf("containerd has not started the container within %s", callTimeout)

// whileAnswering calls progress regularly as long as the file systems of the volumes answer, until stop is called. The
// bytes that were copied would be no measure, because a fill also waits for the disk, and for the fill of another task.
func whileAnswering(volumes map[string]volume, progress func()) (stop func()) {
	var paths []string
	for _, v := range volumes {
		paths = append(paths, v.source)
	}
	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(fillInterval):
			}
			if hang.Check(callTimeout, paths...) != nil {
				return
			}
			progress()
		}
	}()
	return func() { close(done) }
}
