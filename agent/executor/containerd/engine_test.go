package containerd

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
)

func TestStoppedContainerDoesNotWaitForContainerd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &Container{engine: New(Config{Socket: filepath.Join(t.TempDir(), "none")})}
		time.AfterFunc(patience/10, k.Hurry)
		began := time.Now()
		err := k.engine.insist(t.Context(), func(*client) error { return nil })
		took := time.Since(began)
		if !errors.Is(err, executor.ErrUnavailable) || took < patience/10 || took > patience/5 {
			t.Errorf("%v after %v", err, took)
		}
	})
}
