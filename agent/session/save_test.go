package session

import (
	"context"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
)

// TestASlowDiskPutsOffNoSaving shows that a slow sync does not delay the saving of the next set, from which the node
// would start after a power failure.
func TestASlowDiskPutsOffNoSaving(t *testing.T) {
	path := filepath.Join(t.TempDir(), "assignments")
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Path: path})
		s.fsync = func(string) error { time.Sleep(time.Second); return nil }
		due := make(chan struct{}, 1)
		var saving sync.WaitGroup
		defer saving.Wait()
		defer close(due)
		saving.Go(func() { s.saveSets(t.Context(), due) })
		stored := func() uint64 {
			synctest.Wait()
			got, err := Load(path, sealed.Key{})
			if err != nil {
				t.Fatal(err)
			}
			return got.Revision
		}
		for _, revision := range []uint64{1, 2, 3} {
			s.mu.Lock()
			s.set = set(revision, "a")
			s.mu.Unlock()
			due <- struct{}{}
			if revision > 1 {
				if r := stored(); r != revision-1 {
					t.Errorf("%d is stored while %d is made to last", r, revision-1)
				}
				time.Sleep(time.Second)
			}
			if r := stored(); r != revision {
				t.Errorf("%d is stored, not %d", r, revision)
			}
		}
	})
}

func TestSetThatArrivesAtTheStopIsSaved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "assignments")
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Path: path})
		due := make(chan struct{}, 1)
		ctx, stop := context.WithCancel(t.Context())
		var saving sync.WaitGroup
		saving.Go(func() { s.saveSets(ctx, due) })
		stop()
		synctest.Wait()
		s.accept(set(7, "a"), nil)
		wake.Up(due)
		close(due)
		saving.Wait()
		if got, err := Load(path, sealed.Key{}); err != nil || got.Revision != 7 {
			t.Errorf("revision %d is stored, want 7: %v", got.Revision, err)
		}
	})
}
