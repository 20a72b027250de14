package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/proto/wire"
)

// pollPeriod is the interval between two checks for convergence. Each check reads one service.
const pollPeriod = 50 * time.Millisecond

// answerTimeout bounds how long a command waits for nodes to add a converged service to their balancers.
const answerTimeout = 10 * time.Second

// Waiting has the settings of WaitForService. All functions must be set.
type Waiting struct {
	// Verify is the time for which new tasks must keep running.
	Verify time.Duration
	// Live is set if a person watches. Then Show gets every state, and failing tasks do not end the wait. Otherwise
	// Show gets only new events, as for a log.
	Live bool
	// Show gets a status, which replaces the last one. End gets one that stays. Note gets a warning.
	Show, End, Note func(line string)
}

// WaitForService returns when a service has converged: see ServiceStatus. changed is the service as the caller left it.
// It returns an error if that change was paused or rolled back, or if a node reports that it cannot serve the service.
// For a job, it returns when the tasks have ended, with an error if one has failed.
func (c Client) WaitForService(ctx context.Context, changed Change, w Waiting) error {
	err := c.waitForService(ctx, changed, w)
	if !isUnanswered(err) {
		return err
	}
	unanswered := status.Convert(err).Proto()
	unanswered.Message += fmt.Sprintf("; the change is stored, and `swarmnet service ps %s` shows its progress",
		changed.GetSpec().GetName())
	return status.ErrorProto(unanswered)
}

func (c Client) waitForService(ctx context.Context, changed Change, w Waiting) error {
	if s, _ := wire.ServiceFromProto(changed.Service); s.Spec.Mode.IsJob() {
		return c.waitForJob(ctx, changed.GetId(), w)
	}
	v := &verifier{period: w.Verify, since: changed.GetSpecVersion()}
	hope := patience{best: -1, told: map[string]bool{}}
	tick := time.NewTicker(pollPeriod)
	defer tick.Stop()
	var running time.Time // since when all tasks run
	advice := adviser{c: c, w: w, told: map[string]bool{}}
	members := newMemberNotes()
	for {
		s, err := poll(ctx, c, c.Service, changed.GetId())
		if err != nil {
			return err
		}
		if err := stopped(s.Service, changed.GetSpecVersion()); err != nil {
			if !changed.During {
				return err
			}
			w.Note("the change is stored, but " + err.Error())
			return nil
		}
		state := convergence(s)
		if err := hope.undecided(state, time.Now()); err != nil {
			return err
		}
		advice.step(ctx, state)
		for _, p := range state.memberWaits() {
			members.tell(w, p, time.Now())
		}
		switch {
		case s.Status.Converged:
			unserved := c.unserved(ctx, s.Service)
			if unserved == nil {
				w.Show(state.String())
			} else {
				w.Show(state.count())
			}
			stable, err := c.verify(ctx, v, s.Service, w)
			if err != nil {
				advice.tell(ctx, s.ID)
				return err
			}
			if !stable {
				running = time.Time{}
				continue
			}
			if unserved != nil && w.Verify > 0 { // a slow program may listen by now
				unserved = c.unserved(ctx, s.Service)
			}
			w.End("service converged")
			for _, note := range append(state.nodeProblems(true), unserved...) {
				w.Note(note)
			}
			return nil
		case state.updatedWithoutAbsent(changed):
			w.End("service updated; " + state.count())
			for _, p := range state.Status.Problems {
				w.Note(p.Reason)
			}
			return nil
		case state.failedForGood():
			tasks, err := poll(ctx, c, c.Tasks, TaskSource{Service: string(s.ID)})
			if err != nil {
				return err
			}
			if slices.ContainsFunc(tasks, v.startedAndFailed) {
				return notRunningError(s.Service, state.trouble())
			}
		case !state.awaitsNodes():
			running = time.Time{}
		case running.IsZero():
			running = time.Now()
		case time.Since(running) > answerTimeout:
			w.Show(state.String())
			if failing := state.nodeProblems(true); len(failing) > 0 {
				return fmt.Errorf("service %s runs, but %s: the nodes keep trying, and `swarmnet diff NODE` shows "+
					"what is missing", s.Spec.Name, strings.Join(failing, "; "))
			}
			w.End("service converged; no word within " + answerTimeout.String() + ": " +
				strings.Join(state.nodeProblems(false), "; "))
			return nil
		}
		lines, enough := hope.step(state, time.Now())
		switch {
		case w.Live:
			w.Show(cmp.Or(hope.stalled(state, time.Now()), state.String()))
		case enough:
			return fmt.Errorf("service %s does not converge: %s: `swarmnet service ps %s` tells more; it "+
				"keeps trying", s.Spec.Name, state, s.Spec.Name)
		default:
			for _, line := range lines {
				w.Show(line)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
