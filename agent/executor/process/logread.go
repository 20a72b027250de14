package process

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// followEvery is the interval at which a followed log is read.
const followEvery = 100 * time.Millisecond

type logSink func(executor.Line) error

// errUntil ends the reading of a log at the requested time.
var errUntil = errors.New("what is asked for ends here")

// Logs implements executor.Executor.
func (e *Executor) Logs(ctx context.Context, id model.TaskID, q executor.LogQuery, sink func(executor.Line) error) error {
	h, unknown := e.get(id)
	var f *os.File
	err := os.ErrNotExist
	if unknown == nil {
		h.awaitQueuedOutput()
		f, err = h.openLog(ctx, q)
	}
	if errors.Is(err, os.ErrNotExist) {
		f, err = e.openEnded(id)
		q.Follow = false
	}
	if errors.Is(err, os.ErrNotExist) {
		return unknown
	} else if err != nil {
		return err
	}
	defer func() { f.Close() }()
	var lr logReader
	if err = lr.past(f, q, sink); err == nil && q.Follow {
		err = lr.follow(ctx, h, &f, q.Until, bounded(q, sink))
	}
	if errors.Is(err, errUntil) {
		return nil
	}
	return err
}

// awaitQueuedOutput lets the shim write the lines that it is still gathering. If it is stalled, has ended or is of an
// older version, the files are read as they are.
func (h *holding) awaitQueuedOutput() {
	if !h.stalled.Load() {
		_ = h.ask(request{Op: "logs"}, diskPatience)
	}
}

// bounded returns a sink that only accepts lines within the time range of the query.
func bounded(q executor.LogQuery, sink logSink) logSink {
	return func(l executor.Line) error {
		switch {
		case !q.Until.IsZero() && !l.At.Before(q.Until):
			return errUntil
		case l.At.Before(q.Since):
			return nil
		}
		return sink(l)
	}
}

// openLog opens the newest file of the workload's log. A shim creates that with the first output. A follower does so
// itself, because the workload may write, end and be removed between two looks.
func (h *holding) openLog(ctx context.Context, q executor.LogQuery) (*os.File, error) {
	path := logPath(h.dir)
	for {
		waits := q.Follow && h.status().Phase < executor.Ended && (q.Until.IsZero() || time.Now().Before(q.Until))
		f, err := openLog(path)
		if !waits || !errors.Is(err, os.ErrNotExist) {
			return f, err
		}
		_ = os.Mkdir(filepath.Dir(path), 0o700) // it may exist
		f, err = os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
		if err == nil || !wake.Sleep(ctx, followEvery) { // the disk may be full
			return f, err
		}
	}
}

// openLog opens the newest file of a log. During a rotation, that is absent for a moment.
func openLog(path string) (*os.File, error) {
	for pause := time.Millisecond; ; pause *= 2 {
		f, err := os.Open(path)
		if !errors.Is(err, os.ErrNotExist) {
			return f, err
		}
		if pause > time.Second { // a power failure has interrupted the rotation
			return os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
		}
		if _, older := os.Stat(olderLog(path, 1)); older != nil {
			return nil, err
		}
		time.Sleep(pause)
	}
}

// nextLog opens the oldest file of a log that is newer than current. It returns nil if there is none.
func nextLog(path string, current *os.File) (next *os.File) {
	for n := uint32(0); ; n++ {
		f, err := os.Open(olderLog(path, n))
		if err != nil {
			return next
		}
		if !rotated(f, current) {
			f.Close()
			return next
		}
		next.Close()
		next = f
	}
}

// follow passes new records to sink until the workload has ended. It replaces *file at each rotation.
func (lr *logReader) follow(ctx context.Context, h *holding, file **os.File, until time.Time, sink logSink) error {
	path := (*file).Name()
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	var asked time.Time // the last record when the shim was last asked for more
	for {
		ended := h.status().Phase >= executor.Ended
		over := !until.IsZero() && time.Now().After(until)
		if over || !lr.last.Equal(asked) { // a shim gathers lines only after it has written some
			asked = lr.last
			h.awaitQueuedOutput()
		}
		next := nextLog(path, *file) // before the read, because a file with a successor is complete
		if err := lr.drain(*file, *file, sink); err != nil {
			next.Close()
			return err
		}
		switch {
		case next != nil:
			(*file).Close()
			*file = next
			continue
		case ended && lr.continued: // the rest was removed with the workload
			return sink(gap(lr.last))
		case ended || over:
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// past passes the existing lines that a query selects to sink. It leaves newest after its last whole record.
func (lr *logReader) past(newest *os.File, q executor.LogQuery, sink logSink) error {
	log, err := snapshotLog(newest)
	if err != nil {
		return err
	}
	defer log.close()
	start := log.startOf(q)
	surplus := 0
	if q.Tail > 0 { // the lines are read twice, because a long tail would take much memory
		surplus = countLines(log.from(start), q) - q.Tail
	}
	return lr.drain(log.from(start), newest, bounded(q, func(l executor.Line) error {
		if surplus > 0 {
			surplus--
			return nil
		}
		return sink(l)
	}))
}

// countLines returns the number of lines within the time range of a query, up to the first error.
func countLines(r io.Reader, q executor.LogQuery) (count int) {
	_, _ = new(logReader).read(r, bounded(q, func(executor.Line) error {
		count++
		return nil
	}))
	return count
}

func rotated(a, b *os.File) bool {
	x, err1 := a.Stat()
	y, err2 := b.Stat()
	return err1 == nil && err2 == nil && !os.SameFile(x, y)
}
