package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/follow"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// tickPeriod is the longest time between two steps of a wait, because some notes and limits depend only on time.
const tickPeriod = time.Second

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

// WaitForService returns when the release of a change is done, and its tasks have run for the verify period. It returns
// an error if the release has failed, was overtaken or makes no progress, or if a node reports that it cannot serve the
// service.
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

// StrandedError ends the wait for an unchanged service. It has run before, but all its slots now wait for a node.
type StrandedError struct{ Service, Reason string }

func (e StrandedError) Error() string { return "service " + e.Service + " does not run: " + e.Reason }

// serviceWait is the state of WaitForService.
type serviceWait struct {
	Waiting
	client  Client
	changed Change
	asked   model.Service // of changed
	began   time.Time
	service follow.Service

	hope    patience
	stall   Stall
	advice  adviser
	members memberNotes

	tasksDoneAt  time.Time // since when only nodes are awaited
	tasksReadAt  time.Time // see giveUp
	seenStarting map[model.TaskID]bool
	silentNodes  map[model.NodeID]bool // see checkHosts
	earlyEnds    int
	evidence     *evidence
}

func (c Client) waitForService(ctx context.Context, changed Change, how Waiting) error {
	asked, err := wire.ServiceFromProto(changed.Service)
	if err != nil {
		return err
	}
	w := &serviceWait{
		Waiting: how, client: c, changed: changed, asked: asked, began: time.Now(),
		service: follow.Service{Ref: changed.GetId(), Progress: true},
		hope:    newPatience(), advice: adviser{c: c, w: how, told: map[string]bool{}}, members: newMemberNotes(),
		seenStarting: map[model.TaskID]bool{}, silentNodes: map[model.NodeID]bool{},
	}
	for {
		if over, err := w.step(ctx); over || err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (w *serviceWait) tasks(ctx context.Context) ([]model.Task, error) {
	return poll(ctx, w.client, w.client.Tasks, TaskSource{Service: w.changed.GetId()})
}

// next returns the service when its status has changed, or after a time limit. It outlasts an election.
func (w *serviceWait) next(ctx context.Context, limit time.Duration) (s Service, changed bool, err error) {
	s, err = repeat(ctx, w.client, isUnanswered, func() (Service, error) {
		control, err := w.client.control(ctx)
		if err != nil {
			return Service{}, err
		}
		var m *pb.Service
		m, changed, err = w.service.Next(ctx, control, limit)
		if err != nil {
			return Service{}, cmp.Or(ctx.Err(), err)
		}
		return serviceFrom(m)
	})
	return s, changed, err
}

// judge returns the state of the release. A change of the service's settings alone is content with any release.
func (w *serviceWait) judge(s Service) release.Verdict {
	rolledBack := release.RollsBack(s.Update) && !release.SameRollout(w.asked, s.Service)
	if w.changed.isUndoneIn != nil && w.changed.isUndoneIn(s.Spec) && !rolledBack {
		return release.OvertakenVerdict(s.Spec.Name)
	}
	if w.changed.OnlySettings {
		return release.Judge(s.Service, s.Service, s.Status)
	}
	return release.Judge(w.asked, s.Service, s.Status)
}

// step awaits the next state of the service, and reports whether the wait is over.
func (w *serviceWait) step(ctx context.Context) (over bool, err error) {
	s, _, err := w.next(ctx, tickPeriod)
	verdict := w.judge(s)
	state, isJob := convergence(s), s.Spec.Mode.IsJob()
	switch {
	case err != nil:
		return true, err
	case verdict.Outcome == release.Overtaken:
		return true, errors.New(verdict.Reason)
	case verdict.Outcome == release.Failed && w.changed.OnlySettings && !isJob:
		w.Note("the change is stored, but " + verdict.Reason)
		return true, nil
	case verdict.Outcome == release.Failed:
		w.Show(state.count())
		return true, w.failure(ctx, s, verdict.Reason)
	case verdict.Outcome == release.Done && isJob:
		w.Show(state.count())
		w.End("job completed")
		return true, nil
	case verdict.Outcome == release.Done && s.Status.Completed > 0:
		return w.finish(ctx, s, "its tasks have ended with success", state.nodeProblems(true))
	case verdict.Outcome == release.Done:
		return w.finish(ctx, s, "service converged", state.nodeProblems(true))
	case state.updatedWithoutAbsent(w.changed):
		return w.finish(ctx, s, "service updated; "+state.count(), state.reasons())
	case w.isStranded(ctx, s):
		if s.Status.Running == 0 {
			return true, StrandedError{s.Spec.Name, strings.Join(state.reasons(), "; ")}
		}
		return w.finish(ctx, s, state.count(), state.reasons())
	case !state.awaitsNodes():
		w.tasksDoneAt = time.Time{}
	case w.tasksDoneAt.IsZero():
		w.tasksDoneAt = time.Now()
	case time.Since(w.tasksDoneAt) > answerTimeout:
		return w.finishWithoutNodes(ctx, s)
	}
	w.showProgress(ctx, s)
	if err := w.giveUp(ctx, s); err != nil {
		return true, err
	}
	return false, w.checkProgress(ctx, s)
}

// isStranded reports whether neither this command nor an earlier one has left anything to wait for, although some slots
// have no node.
func (w *serviceWait) isStranded(ctx context.Context, s Service) bool {
	if !w.changed.Unchanged || !release.LacksOnlyNodes(s.Service, s.Status) {
		return false
	}
	tasks, err := w.tasks(ctx) // the next step reports lost managers
	return err == nil && release.HasRun(s.Service, s.Status, tasks)
}

// finish verifies the tasks. If they keep running, it ends the wait with a result and its notes.
func (w *serviceWait) finish(ctx context.Context, s Service, result string, notes []string) (over bool, err error) {
	unserved, closed := w.client.unserved(ctx, s.Service)
	if unserved == nil && convergence(s).trouble() == "" {
		w.Show(convergence(s).String())
	} else {
		w.Show(convergence(s).count())
	}
	if steady, err := w.verify(ctx, s); !steady {
		w.tasksDoneAt = time.Time{}
		w.stall.restart(time.Now())
		return false, err
	}
	if unserved != nil && w.Verify > 0 { // a slow program may listen by now
		unserved, closed = w.client.unserved(ctx, s.Service)
	}
	w.End(result)
	for _, note := range slices.Concat(notes, unserved, closed) {
		w.Note(note)
	}
	return true, nil
}

// finishWithoutNodes is finish for a service that some nodes have not applied in time.
func (w *serviceWait) finishWithoutNodes(ctx context.Context, s Service) (over bool, err error) {
	state := convergence(s)
	if failing := state.nodeProblems(true); len(failing) > 0 {
		w.Show(state.String())
		return true, fmt.Errorf("service %s runs, but %s: the nodes keep trying, and `swarmnet diff NODE` shows "+
			"what is missing", s.Spec.Name, strings.Join(failing, "; "))
	}
	silent := strings.Join(state.nodeProblems(false), "; ")
	return w.finish(ctx, s, "service converged; no word within "+answerTimeout.String()+": "+silent, nil)
}

func (w *serviceWait) showProgress(ctx context.Context, s Service) {
	state := convergence(s)
	if !w.changed.OnlySettings && !release.Holds(w.asked, s.Service) {
		w.gather(ctx, s) // the rollback may push the failed task out of the history
	}
	for _, p := range s.Status.Problems {
		if p.TaskState < model.TaskRunning {
			w.seenStarting[p.Task] = true
		}
	}
	if !s.Spec.Mode.IsJob() {
		w.advice.step(ctx, state)
	}
	for _, p := range state.memberWaits() {
		w.members.tell(w.Waiting, p, time.Now())
	}
	lines := w.hope.step(state, time.Now())
	if w.Live {
		lines = []string{cmp.Or(w.hope.stalled(state, time.Now()), state.String())}
	}
	for _, line := range lines {
		w.Show(line)
	}
}

// giveUp returns an error if waiting is of no use, although the managers have not given the release up.
func (w *serviceWait) giveUp(ctx context.Context, s Service) error {
	state, name, restart := convergence(s), s.Spec.Name, s.Spec.Task.Restart
	if err := w.hope.undecided(state, time.Now()); err != nil {
		return err
	}
	exhausted := !w.Live && w.hope.exhausted(state, time.Now())
	if s.Spec.Mode.IsJob() {
		endless := restart.Condition != model.RestartNone && restart.MaxAttempts == 0
		if exhausted && endless && w.hope.keepsFailing() {
			return fmt.Errorf("%w; it keeps trying", w.failure(ctx, s, "job "+name+" does not complete"))
		}
		return nil
	}
	getsNoRestart := restart.Condition == model.RestartNone && state.ended()
	if restart.Condition == model.RestartOnFailure {
		getsNoRestart = s.hasProblemIn(model.TaskComplete)
	}
	final := getsNoRestart && s.Update.Settled()
	if (!exhausted && !final) || time.Since(w.tasksReadAt) < verifyPeriod {
		return nil
	}
	w.tasksReadAt = time.Now()
	tasks, err := w.tasks(ctx)
	startedAndFailed := func(t model.Task) bool { return w.startedAndFailed(s.Service, t) }
	switch {
	case err != nil:
		return err
	case final && slices.ContainsFunc(tasks, startedAndFailed):
		return w.failure(ctx, s, "service "+name+" does not keep running")
	case !exhausted, !w.hope.keepsFailing() && slices.ContainsFunc(w.client.withoutDownNodes(ctx, tasks), w.mayYetStart):
		return nil
	case final:
		return fmt.Errorf("%w; `swarmnet service update --force %s` starts it again",
			w.failure(ctx, s, "service "+name+" does not converge"), name)
	}
	return fmt.Errorf("%w; it keeps trying", w.failure(ctx, s, "service "+name+" does not converge"))
}

// startedAndFailed reports whether the change has started a task that then failed. An older failure says nothing about
// the change, because the managers may be about to remove or replace that task.
func (w *serviceWait) startedAndFailed(s model.Service, t model.Task) bool {
	isCurrent := t.SpecVersion >= w.asked.SpecVersion && t.Desired <= model.DesireRunning
	return isCurrent && t.Status.State.Terminal() && hasFailed(s, t)
}

// mayYetStart reports whether a task is an attempt in progress, or lacked its image only before the command and soon
// pulls it again.
func (w *serviceWait) mayYetStart(t model.Task) bool {
	starts := t.Desired == model.DesireRunning && t.Status.State < model.TaskRunning
	lackedImage := t.Desired <= model.DesireRunning && t.Status.Why().Code == model.CauseImage
	pullsAgain := t.Spec.Restart.Condition != model.RestartNone && t.Spec.Restart.MaxAttempts == 0
	delayEndsSoon := time.Until(t.Meta.UpdatedAt.Add(t.Spec.Restart.Delay)) <= leastPatience
	return (starts && !t.Status.Ailing() && !t.Status.HeldUp()) ||
		(lackedImage && pullsAgain && delayEndsSoon && t.Meta.UpdatedAt.Before(w.began))
}
