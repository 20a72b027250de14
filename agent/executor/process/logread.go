package process

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
)

// followEvery is the interval at which a followed log is read.
const followEvery = 100 * time.Millisecond

type logSink func(executor.Line) error

// errUntil ends the reading of a log at the requested time.
var errUntil = errors.New("what is asked for ends here")

// Logs implements executor.Executor.
func (e *Executor) Logs(ctx context.Context, id swarmnet.TaskID, q executor.LogQuery, sink func(executor.Line) error) error {
	h, unknown := e.get(id)
	var f *os.File
	err := os.ErrNotExist
	if unknown == nil {
		f, err = os.Open(logPath(h.dir))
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
	r := bufio.NewReaderSize(f, 2*maxLine)
	err = e.read(ctx, h, f.Name(), r, &f, q, sink)
	if errors.Is(err, errUntil) {
		return nil
	}
	return err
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

func (e *Executor) read(ctx context.Context, h *holding, path string, r *bufio.Reader, file **os.File, q executor.LogQuery, sink logSink) error {
	if err := past(*file, q, sink); err != nil || !q.Follow {
		return err
	}
	sink = bounded(q, sink)
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		ended := h.status().Phase >= executor.Ended
		if err := drain(r, sink); err != nil {
			return err
		}
		if next, err := os.Open(path); err == nil {
			if rotated(*file, next) {
				if err := drain(r, sink); err != nil { // lines between the last read and the rotation
					next.Close()
					return err
				}
				(*file).Close()
				*file = next
				r.Reset(next)
				continue
			}
			next.Close()
		}
		if ended || !q.Until.IsZero() && time.Now().After(q.Until) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// maxRecord bounds the length of a line in a log file.
const maxRecord = maxLine + 64

// lastOfLog returns a reader for the records in the last size octets of a log. newest is its newest file, which is read
// last, and stays open.
func lastOfLog(newest *os.File, size int64) (r io.Reader, closeOlder func()) {
	var parts []io.Reader
	var older []*os.File
	for f, n := newest, uint32(1); f != nil; n++ {
		st, err := f.Stat()
		if err == nil && (f == newest || rotated(f, newest)) { // it may have been renamed meanwhile
			parts = append(parts, f)
			if size -= st.Size(); size < 0 {
				rest := make([]byte, maxRecord) // of the record that is cut
				got, _ := f.ReadAt(rest, -size-1)
				_, _ = f.Seek(-size+int64(bytes.IndexByte(rest[:got], '\n')), io.SeekStart)
				break
			}
		}
		if f, _ = os.Open(olderLog(newest.Name(), n)); f != nil {
			older = append(older, f)
		}
	}
	slices.Reverse(parts)
	return io.MultiReader(parts...), func() { closeAll(older) }
}

// past passes the existing lines of all files of a log to sink, limited to the last lines of the query.
func past(newest *os.File, q executor.LogQuery, sink logSink) error {
	keep := sink
	var ring []executor.Line
	if q.Tail > 0 {
		keep = func(l executor.Line) error {
			l.Data = bytes.Clone(l.Data)
			if ring = append(ring, l); len(ring) > q.Tail {
				ring = ring[1:]
			}
			return nil
		}
	}
	keep = bounded(q, keep)
	size := int64(math.MaxInt64)
	if q.Tail > 0 && q.Until.IsZero() {
		size = int64(min(q.Tail, math.MaxInt32)) * maxRecord
	}
	all, closeOlder := lastOfLog(newest, size)
	defer closeOlder()
	err := drain(bufio.NewReaderSize(all, 2*maxLine), keep)
	if err != nil && !errors.Is(err, errUntil) {
		return err
	}
	for _, l := range ring {
		if err := sink(l); err != nil {
			return err
		}
	}
	return err
}

// drain reads records up to the end of the file. Each record is written by one call, so it is always complete.
func drain(r *bufio.Reader, sink logSink) error {
	for {
		line, err := r.ReadSlice('\n')
		if errors.Is(err, io.EOF) || errors.Is(err, bufio.ErrBufferFull) {
			return nil
		} else if err != nil {
			return err
		}
		l, ok := parseRecord(line)
		if !ok {
			continue
		}
		if err := sink(l); err != nil {
			return err
		}
	}
}

// parseRecord parses "TIME STREAM TAG TEXT\n". The text of a complete line keeps its newline.
func parseRecord(line []byte) (l executor.Line, ok bool) {
	f := bytes.SplitN(line, []byte{' '}, 4)
	if len(f) != 4 {
		return l, false
	}
	at, err := time.Parse(time.RFC3339Nano, string(f[0]))
	if err != nil {
		return l, false
	}
	l = executor.Line{At: at, Stderr: string(f[1]) == "stderr", Data: f[3]}
	if string(f[2]) == "P" {
		l.Data = l.Data[:len(l.Data)-1]
	}
	return l, true
}

func rotated(a, b *os.File) bool {
	x, err1 := a.Stat()
	y, err2 := b.Stat()
	return err1 == nil && err2 == nil && !os.SameFile(x, y)
}
