// Package logscan reads the ends of the tasks' logs for a checkup, within a budget of bytes and time for the node.
package logscan

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/logscan/errorline"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// The tasks share nodeBytes. The samples of logs with errors may add twice as much.
	nodeBytes             = 8 << 20
	leastBytes, mostBytes = 8 << 10, 256 << 10
	// The end of a busy log covers only a moment. Samples at doubling distances then go back for lookBack.
	mostSamples = 8
	lookBack    = 10 * time.Second
	// recordBytes is about the size of a line's time and stream in the file.
	recordBytes = 40

	scanTime = 4 * time.Second // of all reads together
	diskWait = time.Second
)

// Logs is the part of an executor that has the output.
type Logs interface {
	Logs(ctx context.Context, id model.TaskID, q executor.LogQuery, sink func(executor.Line) error) error
}

// Scan is one pass over the logs of a node. It is safe for concurrent use.
type Scan struct {
	logs  Logs
	bytes int64        // for each task
	spent atomic.Int64 // nanoseconds
	turns chan struct{}
}

// New begins a pass over the logs of so many tasks.
func New(logs Logs, tasks int) *Scan {
	share := min(max(nodeBytes/max(tasks, 1), leastBytes), mostBytes)
	return &Scan{logs: logs, bytes: int64(share), turns: make(chan struct{}, 2)}
}

// reading lets a hung disk block only one thread for each task.
var reading hang.Calls[Result]

// Result has the errors of one task.
type Result struct {
	Repeated string                 // see errorline.Log.Repeated
	Denied   func(name string) bool // see errorline.Log.Denied; nil if the log was not read
}

// Errors returns the recent errors of a task. The result is empty if its log cannot be read in time.
func (s *Scan) Errors(ctx context.Context, id model.TaskID) Result {
	s.turns <- struct{}{}
	defer func() { <-s.turns }()
	if ctx.Err() != nil || time.Duration(s.spent.Load()) > scanTime {
		return Result{}
	}
	began := time.Now()
	result, _ := reading.Do(string(id), diskWait, func() Result { return s.read(ctx, id) })
	s.spent.Add(int64(time.Since(began)))
	return result
}

func (s *Scan) read(ctx context.Context, id model.TaskID) Result {
	now := time.Now()
	log := errorline.New(now)
	oldest := s.sample(ctx, id, log, s.bytes, 2*s.bytes) // it may grow meanwhile
	for i := 1; i <= mostSamples && log.HasErrors() && now.Sub(oldest) < lookBack; i++ {
		first := s.sample(ctx, id, log, s.bytes<<i, s.bytes/4)
		if first.Equal(oldest) {
			break
		}
		oldest = first
	}
	return Result{log.Repeated(), log.Denied}
}

var errEnough = errors.New("the sample is complete")

// sample adds about size bytes to log, from a distance before the end. It returns the time of their first line.
func (s *Scan) sample(ctx context.Context, id model.TaskID, log *errorline.Log, distance, size int64,
) (first time.Time) {
	continued := map[bool]bool{} // by stream
	add := func(l executor.Line) error {
		if first.IsZero() {
			first = l.At
		}
		if !continued[l.Stderr] {
			log.Add(l.At, l.Data)
		}
		continued[l.Stderr] = !bytes.HasSuffix(l.Data, []byte("\n"))
		size -= int64(len(l.Data)) + recordBytes
		if size <= 0 {
			return errEnough
		}
		return nil
	}
	_ = s.logs.Logs(ctx, id, executor.LogQuery{TailBytes: distance}, add) // a log that cannot be read has no errors
	return first
}
