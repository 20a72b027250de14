package netns

import (
	"runtime"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/util/panics"
)

var opened atomic.Pointer[Handle]

// homeNamespace returns the namespace of all threads that are not locked. It stays open, because opening it costs as
// much as a short visit to another namespace. The caller must be in it.
func homeNamespace() (*Handle, error) {
	if h := opened.Load(); h != nil {
		return h, nil
	}
	h, err := Current()
	if err == nil && !opened.CompareAndSwap(nil, h) {
		h.Close()
	}
	return opened.Load(), err
}

// carryPanic has run call fn in another goroutine. A panic of fn continues in the caller, after run has cleaned up.
func carryPanic(fn func() error, run func(func() error) error) error {
	var p *panics.Panic
	err := run(func() (err error) {
		p = panics.Catch(func() { err = fn() })
		return err
	})
	p.Raise()
	return err
}

func onThread(fn func() error) error { return carryPanic(fn, runOnThread) }

// runOnThread calls fn on a locked thread and then returns the thread to its namespace. If this fails, the thread ends
// with its goroutine, so that no other goroutine runs in the wrong namespace.
func runOnThread(fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			// The main thread cannot end, and /proc/PID/ns/net shows its namespace. So another thread calls fn, while
			// this goroutine occupies the main one.
			done <- runOnThread(fn)
			runtime.UnlockOSThread()
			return
		}
		home, err := homeNamespace()
		if err != nil {
			runtime.UnlockOSThread()
			done <- err
			return
		}
		err = fn()
		if unix.Setns(home.FD(), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}
