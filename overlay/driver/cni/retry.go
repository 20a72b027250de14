package cni

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/overlay/driver"
)

// The pause after a failed DEL doubles from firstPause on. A sandbox that still runs waits for the DEL, so its longest
// pause is shorter.
const (
	firstPause       = time.Second
	mostPauseRunning = 30 * time.Second
	mostPause        = time.Hour
)

// failedDel is an attachment whose last DEL has failed.
type failedDel struct {
	driver.Leftover
	at  time.Time
	err error
}

// detachPaced is like detach, but during the pause after a failure it returns that failure and calls no plugin.
func (d *Driver) detachPaced(ctx context.Context, r record, most time.Duration) error {
	d.mu.Lock()
	last, failed := d.failed[d.file(r.Sandbox, r.Interface)]
	d.mu.Unlock()
	if failed && d.now().Sub(last.at) < min(most, firstPause<<min(last.Attempts-1, 16)) {
		return last.err
	}
	return d.detach(ctx, r)
}

// noteFailure records and logs a failed DEL.
func (d *Driver) noteFailure(r record, err error) {
	file := d.file(r.Sandbox, r.Interface)
	d.mu.Lock()
	defer d.mu.Unlock()
	left := driver.Leftover{Sandbox: r.Sandbox, Why: err.Error(), Attempts: d.failed[file].Attempts + 1, File: file}
	d.failed[file] = failedDel{left, d.now(), err}
	d.cfg.Logger.Warn("CNI plugins cannot take a sandbox off their network, trying again later",
		"sandbox", r.Sandbox, "attempts", left.Attempts, "err", err)
}

// Leftovers returns the attachments that the plugins have failed to remove, in order.
func (d *Driver) Leftovers() []driver.Leftover {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []driver.Leftover
	for _, file := range slices.Sorted(maps.Keys(d.failed)) {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) { // the user has given up
			delete(d.failed, file)
			continue
		}
		out = append(out, d.failed[file].Leftover)
	}
	return out
}
