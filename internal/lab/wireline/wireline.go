// Package wireline carries Ethernet frames between two TAP devices like a slow line. It needs no netem, which many
// kernels lack.
package wireline

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Shape describes one direction of a line. The zero value passes all frames at once.
type Shape struct {
	Delay time.Duration
	Rate  int64         // bits per second; 0: unlimited
	Queue time.Duration // the longest wait for the line; later frames are dropped
}

// Schedule returns the time at which a frame arrives, and that at which the line is free again. free is that time
// before the frame. ok is false if the frame is dropped.
func (s Shape) Schedule(now, free time.Time, size int) (arrives, nextFree time.Time, ok bool) {
	if s.Rate == 0 {
		return now.Add(s.Delay), now, true
	}
	wait := max(free.Sub(now), 0)
	if wait > s.Queue {
		return time.Time{}, free, false
	}
	sending := time.Duration(int64(size) * 8 * int64(time.Second) / s.Rate)
	nextFree = now.Add(wait + sending)
	return nextFree.Add(s.Delay), nextFree, true
}

// Line connects two TAP devices until the process ends.
type Line struct{ up, down atomic.Pointer[Shape] }

// Open creates the devices in the namespace of the process. Frames from near to far go up.
func Open(near, far string) (*Line, error) {
	a, err := openTAP(near)
	if err != nil {
		return nil, err
	}
	b, err := openTAP(far)
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	l := &Line{}
	l.Set(Shape{}, Shape{})
	go carry(a, b, &l.up)
	go carry(b, a, &l.down)
	return l, nil
}

// Set shapes the frames that enter the line from now on.
func (l *Line) Set(up, down Shape) {
	l.up.Store(&up)
	l.down.Store(&down)
}

const (
	tunPath = "/dev/net/tun"
	// maxFrames is the number of frames that one direction holds.
	maxFrames = 1 << 14
)

func openTAP(name string) (*os.File, error) {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("a slow line needs access to %s: %w", tunPath, err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot create the TAP device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), tunPath), nil
}

type frame struct {
	data    []byte
	arrives time.Time
}

// carry passes frames on in their order, until from fails.
func carry(from, to *os.File, shape *atomic.Pointer[Shape]) {
	underway := make(chan frame, maxFrames)
	defer close(underway)
	go func() {
		for f := range underway {
			time.Sleep(time.Until(f.arrives))
			_, _ = to.Write(f.data) // an error is a loss like any other
		}
	}()
	var free time.Time
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		arrives, nextFree, ok := shape.Load().Schedule(time.Now(), free, n)
		free = nextFree
		if ok && len(underway) < maxFrames {
			underway <- frame{append([]byte(nil), buf[:n]...), arrives}
		}
	}
}
