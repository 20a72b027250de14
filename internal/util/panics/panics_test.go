package panics_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/panictest"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/internal/util/panics"
)

func faultyReader() error { panic("out of range") }

func TestPanicOfAnyGoroutineBecomesTheCallersError(t *testing.T) {
	for name, read := range map[string]func() error{
		"the same": faultyReader,
		"WaitGroup": func() error {
			var g panics.WaitGroup
			g.Go(func() { _ = faultyReader() })
			g.Go(func() {})
			g.Wait()
			return nil
		},
		"ErrGroup stops the others": func() error {
			g, ctx := panics.WithContext(t.Context())
			g.Go(faultyReader)
			<-ctx.Done()
			return g.Wait()
		},
		"ErrGroup after an error": func() error {
			g := panics.WithLimit(1)
			g.Go(func() error { return io.EOF })
			g.Go(faultyReader)
			return g.Wait()
		},
		"a call that may hang": func() error {
			err, _ := new(hang.Calls[error]).Do("disk", time.Hour, faultyReader)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			panictest.Expect(t, 1)
			var log strings.Builder
			err := panics.Contain(slog.New(slog.NewTextHandler(&log, nil)), "a look", read)
			if err == nil || !strings.HasPrefix(err.Error(), "internal error in a look: out of range;") {
				t.Errorf("the error is %v", err)
			}
			if !strings.Contains(log.String(), "faultyReader") {
				t.Errorf("the log lacks the stack: %s", &log)
			}
		})
	}
}

func TestPanicAfterItsCallerGaveUpIsCounted(t *testing.T) {
	panictest.Expect(t, 1)
	synctest.Test(t, func(*testing.T) {
		answers := make(chan struct{})
		new(hang.Calls[error]).Do("disk", time.Second, func() error { <-answers; return faultyReader() })
		close(answers)
	})
}
