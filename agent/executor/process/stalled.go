package process

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// adoptTimeout is the time for which the start of a daemon waits for a shim.
	adoptTimeout = time.Second
	// parallelAdoptions lets the waits for the containers of several stalled shims overlap.
	parallelAdoptions = 8 * sharers
)

var errStalled = model.CauseRuntime.Errorf("its shim has not answered since the daemon's start")

// presumeStalled reports whether a shim is silent although its socket is open, which proves that it lives. Its saved
// record then counts until follow gets its first message.
func (h *holding) presumeStalled() bool {
	raw, err := h.conn.SyscallConn()
	if err != nil || h.conn.SetReadDeadline(time.Now().Add(adoptTimeout)) != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) bool {
		_, _, err := unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_DONTWAIT)
		return err != unix.EAGAIN
	})
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	rec, err := readRecord(h.dir)
	if err != nil || h.conn.SetReadDeadline(time.Time{}) != nil { // without a record it has started nothing
		return false
	}
	h.rec = rec
	h.stalled.Store(true)
	return true
}
