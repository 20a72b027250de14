// Package hang limits the wait for file systems that may not answer. Their system calls cannot be interrupted, so
// callers share a pending one instead of blocking another thread.
package hang

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
)

// Calls has the pending calls of one kind. The zero value is ready to use.
type Calls[T any] struct{ pending sync.Map }

type call[T any] struct {
	began    time.Time
	done     chan struct{}
	result   T
	panicked *panics.Panic
}

// Do returns the result of fn, or of the pending call with the same key. It gives up when that call is older than
// limit, so only the first callers wait for a hung one. A panic of fn continues in the callers that wait.
func (cs *Calls[T]) Do(key string, limit time.Duration, fn func() T) (result T, ok bool) {
	stored, pending := cs.pending.LoadOrStore(key, &call[T]{began: time.Now(), done: make(chan struct{})})
	c := stored.(*call[T])
	if !pending {
		go func() {
			c.panicked = panics.Catch(func() { c.result = fn() })
			cs.pending.Delete(key)
			close(c.done)
		}()
	}
	select {
	case <-c.done:
		c.panicked.Raise()
		return c.result, true
	case <-time.After(limit - time.Since(c.began)):
		if !pending {
			go c.reportLate(key)
		}
		return result, false
	}
}

// reportLate reports the panic of a call for which nobody may be waiting any more.
func (c *call[T]) reportLate(key string) {
	<-c.done
	_ = c.panicked.Report(nil, "looking at "+key)
}

// probes belongs to the process, as its threads and mounts do.
var probes Calls[bool]

// Check returns an error with CauseStuck if a file system on one of the absolute paths does not answer within limit. A
// missing path is no error. It descends from the root, so that all paths below a hung mount share one thread.
func Check(limit time.Duration, paths ...string) error {
	for _, path := range paths {
		at := "/"
		for name := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
			at = filepath.Join(at, name)
			exists, answered := probe(at, limit)
			if !answered {
				return model.CauseStuck.Of(at).Errorf("the file system of %s does not answer within %s", at, limit)
			}
			if !exists {
				break
			}
		}
	}
	return nil
}

func probe(path string, limit time.Duration) (exists, answered bool) {
	return probes.Do(path, limit, func() bool {
		askFileSystem(path)
		_, err := os.Stat(path)
		return err == nil
	})
}
