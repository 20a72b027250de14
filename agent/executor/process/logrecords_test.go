package process

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// smallLog is the log of an ended task, in three files of one record each.
type smallLog struct {
	*logWriter
	t     *testing.T
	e     *Executor
	times []time.Time
}

func newSmallLog(t *testing.T) *smallLog {
	h := newHolding("t", t.TempDir(), nil)
	h.rec.Phase = executor.Ended
	w := openWriter(t, h.dir, logSpec{Limits: model.LogLimits{MaxSizeBytes: 1, MaxFiles: 3}})
	return &smallLog{logWriter: w, t: t, e: &Executor{held: map[model.TaskID]*holding{"t": h}}}
}

func (l *smallLog) add(count int) {
	for range count {
		l.write("stdout", fmt.Appendln(nil, len(l.times)))
		<-l.toFiles.flush()
		l.times = append(l.times, l.files.last)
	}
}

// shows reads the log, and calls meanwhile at its first line.
func (l *smallLog) shows(q executor.LogQuery, want string, meanwhile func()) {
	l.t.Helper()
	got := ""
	err := l.e.Logs(l.t.Context(), "t", q, func(line executor.Line) error {
		if got == "" && meanwhile != nil {
			meanwhile()
		}
		got += strings.NewReplacer(gapNotice, "?", "\n", "").Replace(string(line.Data))
		return nil
	})
	if err != nil || got != want {
		l.t.Errorf("%+v: %q, %v, want %q", q, got, err, want)
	}
}

func TestLogTellsAFollowerOfMissingLines(t *testing.T) {
	for want, meanwhile := range map[string]func(*smallLog){
		"0123":  func(l *smallLog) { l.add(3) },
		"0?345": func(l *smallLog) { l.add(5) },
		"0?": func(l *smallLog) {
			l.add(1)
			os.RemoveAll(l.e.held["t"].dir)
		},
		"0?2": func(l *smallLog) { // a file is deleted
			l.add(1)
			os.Remove(logPath(l.e.held["t"].dir))
			l.add(1)
		},
	} {
		l := newSmallLog(t)
		l.add(1)
		l.shows(executor.LogQuery{Follow: true}, want, func() { meanwhile(l) })
	}
}

func TestLogTellsOnlyOfMissingLinesThatWereAskedFor(t *testing.T) {
	l := newSmallLog(t)
	l.add(6)
	l.shows(executor.LogQuery{}, "?345", nil)
	l.shows(executor.LogQuery{Since: l.times[1]}, "?345", nil)
	l.shows(executor.LogQuery{Since: l.times[3]}, "345", nil)
	l.shows(executor.LogQuery{Tail: 3}, "345", nil)
}
