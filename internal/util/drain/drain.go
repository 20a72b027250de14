// Package drain reads a command's output to its end, although the command's children may keep the pipe open.
package drain

import (
	"cmp"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// waitMost limits the total wait for output after the end, because a child may go on writing.
const waitMost = time.Minute

// Reader reads a pipe or terminal. Its limits count only the time within Read, so a slow caller loses nothing.
type Reader struct {
	File *os.File
	Via  io.Reader // reads File; nil: its own method does

	idle   atomic.Int64 // the argument of End
	waited time.Duration
}

// End notes that the command has ended. From now on, Read returns io.EOF if the file stays empty for idle.
func (r *Reader) End(idle time.Duration) {
	r.idle.Store(int64(idle))
	_ = r.File.SetReadDeadline(time.Now().Add(idle)) // it may be closed
}

func (r *Reader) Read(b []byte) (int, error) {
	from := cmp.Or(r.Via, io.Reader(r.File))
	for r.waited < waitMost {
		began, idle := time.Now(), time.Duration(r.idle.Load())
		if idle > 0 {
			_ = r.File.SetReadDeadline(began.Add(idle))
		}
		n, err := from.Read(b)
		r.waited += min(time.Since(began), idle)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if !Unread(r.File) { // on an overloaded host, the deadline may pass before the read is tried
			break
		}
	}
	return 0, io.EOF
}

// Unread reports whether a pipe or terminal has data to read.
func Unread(f *os.File) bool {
	n := 0
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
	}
	return n > 0
}
