package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
)

// waitForJob is WaitForService for a job. If its restarts have no limit, a wait that is not live ends after some failed
// tasks and leastPatience without a success.
func (c Client) waitForJob(ctx context.Context, id string, w Waiting) error {
	hope := patience{told: map[string]bool{}}
	failed := map[swarmnet.TaskID]bool{}
	tick := time.NewTicker(pollPeriod)
	defer tick.Stop()
	for {
		s, err := poll(ctx, c, c.Service, id)
		if err != nil {
			return err
		}
		state, name := convergence(s), s.Spec.Name
		if s.Status.Converged {
			w.Show(state.count())
			w.End("job completed")
			return nil
		}
		if n := int(s.Status.Completed); n > hope.best || hope.since.IsZero() {
			hope.best, hope.since = n, time.Now()
			clear(failed)
		}
		for _, p := range s.Status.Problems {
			if why := p.Why(); why.Code == swarmnet.CauseJobFailed {
				w.Show(state.count())
				return fmt.Errorf("job %s has failed: task %s: %s: see `swarmnet service logs %[1]s`",
					name, strings.TrimSuffix(p.TaskName, "."+string(p.Task)), why.Subject)
			}
			if p.TaskState.Terminal() {
				failed[p.Task] = true
			}
		}
		if err := hope.undecided(state, time.Now()); err != nil {
			return err
		}
		policy := s.Spec.Task.Restart
		endless := policy.Condition != swarmnet.RestartNone && policy.MaxAttempts == 0
		if !w.Live && endless && len(failed) >= maxEarlyEnds && time.Since(hope.since) >= leastPatience {
			return fmt.Errorf("job %s does not complete: %s: see `swarmnet service logs %[1]s`; it keeps trying",
				name, state)
		}
		if line := cmp.Or(hope.stalled(state, time.Now()), state.String()); w.Live || !hope.told[line] {
			hope.told[line] = true
			w.Show(line)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// GaveUp reports whether work that runs once has failed, and will not be tried again by itself.
func (s Service) GaveUp() bool {
	return slices.ContainsFunc(s.Status.Problems, func(p swarmnet.ServiceProblem) bool {
		if s.Spec.Mode.IsJob() {
			return p.Why().Code == swarmnet.CauseJobFailed
		}
		runsOnce := s.Spec.Task.Restart.Condition == swarmnet.RestartNone && ownlabels.AsCompose(s.Spec)
		return runsOnce && s.Status.Running == 0 && p.TaskState == swarmnet.TaskFailed
	})
}
