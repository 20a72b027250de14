package process

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// logOf returns the newest file of a log that has a line for each time. Some lines are as long as possible.
func logOf(t *testing.T, times []time.Time) *os.File {
	t.Helper()
	dir := t.TempDir()
	w := openWriter(t, dir, logSpec{Limits: model.LogLimits{MaxSizeBytes: 50_000, MaxFiles: 100}})
	var records []byte
	for i, at := range times {
		width := i % 100
		if width < 5 {
			width = maxLine - 1
		}
		records = appendRecord(records, at, "stdout", fmt.Appendf(nil, "%*d\n", width, i))
	}
	if _, err := w.files.put(records, true); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(logPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// threePerSecond returns the times of 3,000 lines, from second 1,000 on.
func threePerSecond() (times []time.Time) {
	for i := range 3000 {
		times = append(times, second(1000+i/3))
	}
	return times
}

// checkQuery compares the result of a query with that of a filter.
func checkQuery(t *testing.T, f *os.File, all []time.Time, q executor.LogQuery) {
	t.Helper()
	want := slices.DeleteFunc(slices.Clone(all), func(at time.Time) bool {
		return at.Before(q.Since) || (!q.Until.IsZero() && !at.Before(q.Until))
	})
	if q.Tail > 0 {
		want = want[max(len(want)-q.Tail, 0):]
	}
	var got []time.Time
	err := new(logReader).past(f, q, func(l executor.Line) error {
		got = append(got, l.At)
		return nil
	})
	if !slices.EqualFunc(got, want, time.Time.Equal) {
		t.Fatalf("%+v: %d lines, want %d: %v", q, len(got), len(want), err)
	}
}

func TestLogSearchAgreesWithAFilter(t *testing.T) {
	all := threePerSecond()
	f := logOf(t, all)
	for i := range 160 {
		var q executor.LogQuery
		if i&1 != 0 {
			q.Since = second(950 + rand.N(1100))
		}
		if i&2 != 0 {
			q.Until = second(950 + rand.N(1100))
		}
		if i&4 != 0 {
			q.Tail = 1 + rand.N(1<<rand.N(13))
		}
		checkQuery(t, f, all, q)
	}
}

func TestLogSearchSkipsMostOfTheLog(t *testing.T) {
	log, err := snapshotLog(logOf(t, threePerSecond()))
	if err != nil {
		t.Fatal(err)
	}
	defer log.close()
	for _, q := range []executor.LogQuery{{Tail: 200}, {Since: second(1950)}, {Tail: 9, Until: second(1970)}} {
		if start := log.startOf(q); start < log.size*8/10 {
			t.Errorf("%+v: reads from %d of %d", q, start, log.size)
		}
	}
}

func TestLogSearchPassesABootWithoutAClock(t *testing.T) {
	all := threePerSecond()
	for i := range 1000 {
		all[1000+i] = second(i)
	}
	checkQuery(t, logOf(t, all), all, executor.LogQuery{Since: second(1100)})
}

func TestLogIsWholeDuringARotation(t *testing.T) {
	all := threePerSecond()
	f := logOf(t, all)
	for n := uint32(40); n > 0; n-- {
		if os.Rename(olderLog(f.Name(), n-1), olderLog(f.Name(), n)) == nil {
			checkQuery(t, f, all, executor.LogQuery{})
		}
	}
}

func TestLogLimitsHaveDefaults(t *testing.T) {
	mib := func(size uint64, files uint32) model.LogLimits {
		return model.LogLimits{MaxSizeBytes: size << 20, MaxFiles: files}
	}
	for _, tc := range []struct {
		budget    int64
		own, want model.LogLimits
	}{
		{1 << 30, mib(0, 0), mib(5, 10)},
		{1 << 30, mib(20, 0), mib(20, 2)},
		{1 << 30, mib(0, 3), mib(1, 3)},
		{4 << 20, mib(0, 0), mib(1, 4)},
	} {
		if got := (LogStore{Budget: tc.budget}).limits(tc.own); got != tc.want {
			t.Errorf("%+v: got %+v", tc, got)
		}
	}
}
