package containerd

import (
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// `run --rm` deletes its anonymous volumes while the user may already prune them.
func TestTwoRemovalsOfAVolumeAtOnce(t *testing.T) {
	cfg := Config{Volumes: t.TempDir()}
	for range 20 {
		if err := cfg.CreateVolume("data", model.VolumeOptions{}); err != nil {
			t.Fatal(err)
		}
		held, err := lockDir(cfg.Volumes) // lets the removals meet
		if err != nil {
			t.Fatal(err)
		}
		var removals sync.WaitGroup
		for range 4 {
			removals.Go(func() {
				if err := cfg.RemoveVolume("data"); err != nil && !errors.Is(err, ErrNotFound) {
					t.Error(err)
				}
			})
		}
		runtime.Gosched()
		held.Close()
		removals.Wait()
	}
}
