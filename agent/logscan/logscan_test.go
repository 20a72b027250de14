package logscan

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// flood is an endless log with a thousand errors a second.
type flood struct{ read int64 }

func (f *flood) Logs(_ context.Context, _ model.TaskID, q executor.LogQuery, sink func(executor.Line) error) error {
	line := []byte("2026/01/02 10:00:00 dial tcp 10.0.1.2:5432: connect: connection refused\n")
	size := int64(len(line) + recordBytes)
	for n := q.TailBytes / size; n > 0; n-- {
		f.read += size
		at := time.Now().Add(-time.Duration(n) * time.Millisecond)
		if err := sink(executor.Line{At: at, Data: line}); err != nil {
			return err
		}
	}
	return nil
}

func TestBusyLogsOfAThousandTasksAreSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs flood
		scan := New(&logs, 1000)
		for range 1000 {
			if scan.Errors(t.Context(), "task").Repeated == "" {
				t.Fatal("the error was not found")
			}
		}
		if logs.read > 4*nodeBytes {
			t.Errorf("%d bytes were read", logs.read)
		}
	})
}
