package conditions

import (
	"context"
	"time"
)

// runtimeTest is one probe of the runtime.
type runtimeTest struct {
	began, ended time.Time
	err          error
}

// holdsSince reports whether the result was true at some moment after a time.
func (t runtimeTest) holdsSince(at time.Time) bool {
	if t.err != nil {
		return t.ended.After(at)
	}
	return t.began.After(at)
}

// TestRuntime probes the runtime, unless a result is at most age old. One probe runs at a time. The next Look has the
// result.
func (w *Watch) TestRuntime(ctx context.Context, h Host, age time.Duration) error {
	since := time.Now().Add(-age)
	w.testing.Lock()
	defer w.testing.Unlock()
	if last := w.lastTest(); last.holdsSince(since) {
		return last.err
	}
	t := runtimeTest{began: time.Now()}
	t.err = h.CheckRuntime(ctx)
	t.ended = time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tested = t
	return t.err
}

func (w *Watch) lastTest() runtimeTest {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tested
}

// RuntimeWorked returns the start of the last probe of the runtime, or zero if that has failed.
func (w *Watch) RuntimeWorked() time.Time {
	if last := w.lastTest(); last.err == nil {
		return last.began
	}
	return time.Time{}
}

// runtime returns the reason of the condition runtime, or "".
func (w *Watch) runtime(ctx context.Context, h Host, now time.Time) string {
	err := w.lastTest().err
	switch foundByTask := err != nil && w.runtimeErr == nil; {
	case foundByTask: // another probe could hang, and delay the report
		w.probed = now
	case now.Sub(w.probed) >= runtimePause && (w.takeSuspicion() || err != nil):
		began := time.Now()
		err = w.TestRuntime(ctx, h, 0)
		w.probed = now.Add(time.Since(began)) // so that a pause also follows a probe that hangs
	}
	if err == nil || w.runtimeErr == nil { // later errors differ only in the id of the container
		w.runtimeErr = err
	}
	if w.runtimeErr == nil {
		return ""
	}
	return "containers cannot start: " + w.runtimeErr.Error()
}

func (w *Watch) takeSuspicion() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.suspected
	w.suspected = false
	return was
}
