// Package task has the life cycle of a task on its node, as one pure function. Its input is the desired state, the
// state that was reported to the managers, and the observed state. Its output is the next report and the next action.
// It stores nothing, so a restarted daemon continues where the previous one stopped.
package task

import (
	"fmt"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

const (
	// RejectAfter is the time for which the creation of a sandbox may fail until another node should try.
	RejectAfter = 30 * time.Second
	// maxStarts is the number of attempts to start a workload if the cause of the failure is on this node.
	maxStarts = 3
)

// NoSecrets is the message of a task with Input.NoSecrets.
const NoSecrets = "waiting for a manager to send its secrets"

// Health is the result of the health checks of a running workload.
type Health uint8

const (
	HealthUnknown Health = iota // no check has succeeded yet
	Healthy
	Unhealthy // too many checks in a row have failed
	Ailing    // the same, but the workload keeps running
)

// state returns the health for a report, or unknown if there is no result yet.
func (h Health) state(unknown model.HealthState) model.HealthState {
	return [...]model.HealthState{unknown, model.Healthy, model.Unhealthy, model.Unhealthy}[h]
}

// Image is the state of a task's image. The zero value means that the task can start.
type Image struct {
	Missing  bool   // it is being fetched
	Progress string // of its download, if there is one
	Err      error  // reason why it cannot be fetched
}

// Input is everything on which a decision depends.
type Input struct {
	Desired model.DesiredState
	// Told is the state of the task that was reported to the managers.
	Told model.TaskState
	// Network means that the sandbox exists. Otherwise NetworkErr is the reason, and NetworkFor the time since the
	// first failure.
	Network    bool
	NetworkErr error
	NetworkFor time.Duration
	// NetworkRefused means that the failure is permanent.
	NetworkRefused bool
	Workload       executor.Status
	Image          Image
	// NoSecrets means that the task needs secrets or a login that no manager has sent since the daemon's start.
	NoSecrets bool
	// SecretsErr is the reason why a template of its secrets or configs fails.
	SecretsErr error
	// Starts is the number of failed attempts to start the workload, and StartErr the last error.
	Starts   int
	StartErr error
	// Checked means that the task has a health check. Health is its result, and HealthErr the last failure.
	Checked   bool
	Health    Health
	HealthErr error
	// ReportOnly means that the health only decides on connections. ToldHealth is the health that was reported.
	ReportOnly bool
	ToldHealth model.HealthState
	// NotListening means that the workload has just started and does not listen yet.
	NotListening bool
	// Spread means that the other nodes have had enough time to learn that this node gives the task up.
	Spread bool
	// InBalancers means that this node's own balancers may still send new connections to the task.
	InBalancers bool
	// AwaitsEndpoints means that the task gets its addresses only after its predecessor has ended.
	AwaitsEndpoints bool
	// Lingers means that the workload has ended, and its network stays for bytes that are still on their way.
	Lingers bool
}

// GivesUp reports whether the node itself stops a task that the managers want to run.
func GivesUp(in Input) bool {
	return in.Health == Unhealthy && !in.ReportOnly && in.Desired < model.DesireShutdown && !in.Told.Terminal()
}

// Action is the next action.
type Action uint8

const (
	Wait    Action = iota
	Start          // start the workload
	Stop           // stop the workload: signal, grace, kill
	Release        // remove everything of the task except for its record and output
)

func (a Action) String() string { return [...]string{"wait", "start", "stop", "release"}[a] }

// Output is a decision.
type Output struct {
	// Status is the status for the managers. If its state is lower than Told, it is not reported.
	Status model.TaskStatus
	// Row is the gossip state of the task's endpoints. EndpointUnknown means that there is none.
	Row gossip.EndpointState
	// Sandbox means that the network namespace must exist.
	Sandbox bool
	Action  Action
}

func (o Output) String() string {
	s := fmt.Sprintf("%s state=%s row=%s sandbox=%t", o.Action, o.Status.State, [...]string{"none", "up", "ready", "draining", "unhealthy"}[o.Row], o.Sandbox)
	if o.Status.Err != "" {
		s += fmt.Sprintf(" err=%q", o.Status.Err)
	}
	return s
}

// Decide returns the next decision.
func Decide(in Input) Output {
	if in.ReportOnly {
		return decideReportOnly(in)
	}
	switch in.Workload.Phase {
	case executor.Absent:
		return decideAbsent(in)
	case executor.Ended, executor.Lost:
		if in.Lingers && !in.Told.Terminal() {
			return lingering(in)
		}
		return Output{Status: ending(in), Row: over(in), Action: Release}
	}
	return decideHeld(in)
}

// decideReportOnly decides as if there were no health check, except that only a healthy workload gets connections.
func decideReportOnly(in Input) Output {
	health := in.Health.state(max(in.ToldHealth, model.HealthStarting))
	in.ReportOnly, in.Checked, in.Health = false, false, HealthUnknown
	out := Decide(in)
	if out.Status.State == model.TaskRunning {
		out.Status.Health = health
	}
	if out.Row == gossip.EndpointReady && health != model.Healthy {
		out.Row = gossip.EndpointUp
	}
	return out
}

// over returns the gossip state of a task that has ended. Without a row, other nodes would use the managers' state,
// which is running until they receive the report. And they may be unreachable.
func over(in Input) gossip.EndpointState {
	if in.Told.Terminal() {
		return gossip.EndpointUnknown
	}
	return gossip.EndpointDraining
}

// decideAbsent decides for a task without a workload, because it was never started or has been removed.
func decideAbsent(in Input) Output {
	released := func(state model.TaskState, msg string, err error) Output {
		st := model.TaskStatus{State: state, Message: msg}
		if err != nil {
			st.Err, st.Cause = err.Error(), blame.Cause(err)
		}
		return Output{Status: st, Action: Release}
	}
	preparing := Output{Status: model.TaskStatus{State: model.TaskPreparing, Message: "preparing its network"}, Sandbox: true}
	switch {
	case in.Told.Terminal():
		return released(in.Told, "", nil)
	case in.Desired >= model.DesireDraining:
		out := released(model.TaskShutdown, "stopped", nil)
		if in.Told >= model.TaskRunning {
			out.Status.ExitCode = executor.ExitKilled
		}
		return out
	case in.Told >= model.TaskRunning:
		out := released(model.TaskFailed, "gone", model.CauseNodeRestarted.Errorf(model.NodeRestarted))
		out.Row = over(in)
		return out
	case in.Starts >= maxStarts:
		return released(model.TaskRejected, "cannot be started", in.StartErr)
	case !in.Network && in.NetworkErr != nil && in.NetworkRefused:
		return released(model.TaskRejected, "its network cannot be set up", in.NetworkErr)
	case !in.Network && in.NetworkErr != nil && in.NetworkFor >= RejectAfter:
		return released(model.TaskRejected, "its network cannot be set up", blame.Network(in.NetworkErr))
	case in.SecretsErr != nil:
		return released(model.TaskRejected, "cannot be started", in.SecretsErr)
	case in.NoSecrets:
		preparing.Status.Message = NoSecrets
		return preparing
	case blame.Cause(in.Image.Err).OfNode():
		return released(model.TaskRejected, "cannot be started", in.Image.Err)
	case in.Image.Err != nil:
		cause := model.CauseImage.Of(string(model.CauseOf(in.Image.Err).Code))
		return released(model.TaskRejected, model.ImageMissingMessage, cause.Errorf("%w", in.Image.Err))
	case in.Image.Missing:
		if in.Image.Progress != "" {
			preparing.Status.Message, preparing.Status.Cause.Code = in.Image.Progress, model.CausePulling
		}
		return preparing
	case !in.Network && !in.AwaitsEndpoints:
		if in.NetworkErr != nil {
			preparing.Status.Err = in.NetworkErr.Error()
		}
		return preparing
	case in.Desired == model.DesireReady, in.AwaitsEndpoints:
		preparing.Status.Message, preparing.Status.Cause.Code = model.ReadyMessage, model.CausePrepared
		return preparing
	}
	return Output{
		Status: model.TaskStatus{State: model.TaskStarting, Message: "starting"},
		Row:    gossip.EndpointUp, Sandbox: true, Action: Start,
	}
}

// decideHeld decides for a task with a workload that is running or starting.
func decideHeld(in Input) Output {
	out := Output{Sandbox: true, Row: gossip.EndpointUp}
	out.Status = model.TaskStatus{State: model.TaskStarting, Message: "starting", PID: in.Workload.PID}
	// If the task was healthy for an earlier daemon, it counts as healthy until a check fails.
	trusted := in.Told == model.TaskRunning && in.Health == HealthUnknown
	ready := in.Workload.Phase == executor.Running && !in.NotListening && (!in.Checked || in.Health == Healthy || trusted)
	if ready || in.Told == model.TaskRunning {
		out.Status.State, out.Status.Message = model.TaskRunning, "running"
	}
	switch {
	case in.Checked && trusted:
		out.Status.Health = model.Healthy
	case in.Checked:
		out.Status.Health = in.Health.state(model.HealthStarting)
	}
	if in.Checked && in.Health == HealthUnknown && in.HealthErr != nil && !ready {
		out.Status.Err = "not healthy yet: " + in.HealthErr.Error()
	}
	if in.Health == Ailing {
		out.Status.Err = "unhealthy: " + in.HealthErr.Error()
		out.Status.Cause = model.CauseUnhealthy.Of(in.HealthErr.Error())
	}
	switch {
	case in.Desired >= model.DesireShutdown, in.Told.Terminal(), in.Health == Unhealthy:
		out.Row = gossip.EndpointDraining
		if !in.Workload.Stopping && !in.InBalancers && (in.Spread || !GivesUp(in)) {
			out.Action = Stop
		}
	case in.Desired == model.DesireDraining, in.Workload.Stopping:
		out.Row = gossip.EndpointDraining
	case ready:
		out.Row = gossip.EndpointReady
	case in.Health == Ailing && in.Told == model.TaskRunning:
		out.Row = gossip.EndpointUnhealthy
	}
	return out
}

// lingering keeps the state of a task, because all nodes forget its endpoints when it has ended. The cause lets its
// successor start.
func lingering(in Input) Output {
	st := model.TaskStatus{
		State: max(in.Told, model.TaskStarting), Message: "stopped, and sending its last bytes",
		Cause: model.CauseLingering.Of(""),
	}
	return Output{Status: st, Row: gossip.EndpointDraining, Sandbox: true}
}

// ending returns the final status of a workload.
func ending(in Input) model.TaskStatus {
	w := in.Workload
	s := model.TaskStatus{At: w.EndedAt, ExitCode: w.ExitCode}
	switch {
	case in.Health == Unhealthy && in.HealthErr != nil:
		s.State, s.Message, s.Err = model.TaskFailed, "unhealthy", "unhealthy: "+in.HealthErr.Error()
		s.Cause = model.CauseUnhealthy.Of(in.HealthErr.Error())
	case w.Phase == executor.Lost && in.Desired >= model.DesireShutdown:
		s.State, s.Message = model.TaskShutdown, "stopped"
		s.ExitCode = executor.ExitKilled
	case w.Phase == executor.Lost:
		s.State, s.Message, s.Err = model.TaskFailed, "gone", w.Err
	case w.Stopping || in.Desired >= model.DesireShutdown:
		s.State, s.Message = model.TaskShutdown, "stopped"
	case w.StartedAt.IsZero() && w.Err != "":
		s.State, s.Message, s.Err, s.Cause = model.TaskRejected, "cannot be started", w.Err, w.Cause
	case w.Err != "":
		s.State, s.Message, s.Err = model.TaskFailed, "failed", w.Err
	case w.OOMKilled:
		s.State, s.Message, s.Cause.Code = model.TaskFailed, "failed", model.CauseOutOfMemory
		s.Err = fmt.Sprintf("out of memory: exit status %d", w.ExitCode)
	case w.ExitCode == 0:
		s.State, s.Message = model.TaskComplete, "finished"
		// Only the node can tell the running time from the wait for the image.
		if ofService := w.Run == 0; ofService && w.EndedAt.Sub(w.StartedAt) < limits.PeriodicWork {
			s.Cause.Code = model.CauseBriefRun
		}
	default:
		s.State, s.Message, s.Err = model.TaskFailed, "failed", fmt.Sprintf("exit status %d", w.ExitCode)
		s.Cause = model.CauseExited.Of(strconv.Itoa(w.ExitCode))
		s = withSuspects(s, w)
	}
	return s
}
