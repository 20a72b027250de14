// Package boottime reads and waits for CLOCK_BOOTTIME. All processes of a host share this clock, nobody can set it, and
// unlike the clock of Go's timers it goes on while the host is suspended.
package boottime

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
)

// Now returns the time since the boot.
func Now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // every supported kernel has this clock
	return time.Duration(ts.Nano())
}

// Timer waits for moments of the clock.
type Timer struct{ file *os.File }

// NewTimer returns a Timer.
func NewTimer() (Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return Timer{}, fmt.Errorf("create a timer: %w", err)
	}
	return Timer{os.NewFile(uintptr(fd), "timer")}, nil
}

// Sleep returns when Now has reached at.
func (t Timer) Sleep(at time.Duration) error {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(1, int64(at)))} // zero would disarm the timer
	set := func(fd int) error { return unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME, &spec, nil) }
	if err := rawfd.Use(t.file, set); err != nil {
		return fmt.Errorf("set a timer: %w", err)
	}
	_, err := t.file.Read(make([]byte, 8))
	return err
}

// Close makes Sleep fail.
func (t Timer) Close() { t.file.Close() }
