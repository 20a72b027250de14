package runner

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// neverHealthy counts its checks.
type neverHealthy struct {
	executor.Executor
	checks int
}

func (e *neverHealthy) Probe(context.Context, model.TaskID, executor.Probe) error {
	e.checks++
	return errors.New("not yet")
}

func TestChecksBackOffInTheStartPeriod(t *testing.T) {
	for interval, want := range map[time.Duration][2]int{0: {25, 45}, time.Second: {60, 62}} {
		synctest.Test(t, func(t *testing.T) {
			e := &neverHealthy{}
			h := model.HealthCheck{Interval: time.Minute / 2, Retries: 1, StartPeriod: time.Minute}
			h.StartInterval = interval
			newRunner(New(Config{Executor: e}), "t").runHealthChecks(t.Context(), h, time.Now())
			if e.checks < want[0] || e.checks > want[1] {
				t.Errorf("%d checks in a minute with a start interval of %v", e.checks, interval)
			}
		})
	}
}
