package netns

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// WithOwnMounts calls fn on a thread with a private copy of a mount namespace, and with its own root and working
// directory. If ns is nil, the caller's namespace is copied. The copy ends with the thread.
func WithOwnMounts(ns *os.File, fn func() error) error {
	return carryPanic(fn, func(fn func() error) error { return runWithOwnMounts(ns, fn) })
}

func runWithOwnMounts(ns *os.File, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		if unix.Gettid() == unix.Getpid() {
			done <- runWithOwnMounts(ns, fn) // the main thread cannot end
			runtime.UnlockOSThread()
			return
		}
		err := unix.Unshare(unix.CLONE_FS)
		if err == nil && ns != nil {
			err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS)
		}
		if err == nil {
			err = unix.Unshare(unix.CLONE_NEWNS)
		}
		if err == nil {
			err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
		}
		if err == nil {
			err = fn()
		}
		done <- err
	}()
	return <-done
}
