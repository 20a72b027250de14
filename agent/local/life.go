package local

import (
	"cmp"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

const (
	// firstDelay is the delay of the first restart. It doubles up to mostDelay. The policy may define another delay.
	firstDelay = 100 * time.Millisecond
	mostDelay  = time.Minute
	// wellAfter is the run time after which a process no longer counts as another failure in a row.
	wellAfter = 10 * time.Second
)

// Exit statuses for a run that has left none of its own.
const (
	exitCannotStart = 125
	exitKilled      = 128 + 9  // its end was not observed, because of a power failure or SIGKILL
	exitStopped     = 128 + 15 // it was stopped before its process had started
)

// Start requests the start of a sandbox's process. An active sandbox is not changed.
func (s State) Start(ref string, env Env) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil {
		return s, sb, err
	}
	switch {
	case sb.Removing:
		return s, sb, refuse(Refused, "container %s is being removed", sb.Spec.Name)
	case sb.Active() && (sb.Wanted || sb.Again):
		return s, sb, nil
	case sb.Active():
		return s, sb, refuse(Refused, "container %s is being stopped: try again in a moment", sb.Spec.Name)
	}
	if err := s.startable(sb, env); err != nil {
		return s, sb, err
	}
	if sb.Ports, err = s.ports(sb, env); err != nil {
		return s, sb, err
	}
	sb.Wanted, sb.Run, sb.Restarts, sb.Failures, sb.NotBefore = true, sb.Run+1, 0, 0, time.Time{}
	sb.StopSignal, sb.StopGrace, sb.Again, sb.Last = "", -1, false, false
	sb.State, sb.Started, sb.Finished = model.SandboxCreated, time.Time{}, time.Time{}
	sb.Status = model.TaskStatus{State: model.TaskAssigned, At: env.Now}
	sb.Meta.UpdatedAt = env.Now
	sb.Endpoints, err = s.claimAddrs(sb)
	if err != nil {
		return s, s.Sandboxes[sb.ID], err
	}
	return s.withSandbox(sb), sb, nil
}

// startable returns an error if the sandbox's network stack could not be completed now.
func (s State) startable(sb Sandbox, env Env) error {
	if sb.Follows != "" && env.runningTasks(string(sb.Follows)) == nil {
		return refuse(Refused, "container %s shares the network of a task that has ended: recreate it", sb.Spec.Name)
	}
	if sb.Spec.Mode == model.ModeShared && sb.Follows == "" {
		owner, ok := s.Sandboxes[sb.Spec.SharedWith]
		switch {
		case !ok:
			return refuse(Refused, "container %s shares the network stack of a container that is gone: recreate it", sb.Spec.Name)
		case owner.State != model.SandboxRunning:
			return refuse(Refused, "container %s shares the network stack of %s, which does not run: start that first", sb.Spec.Name, owner.Spec.Name)
		}
	}
	for _, att := range sb.Spec.Networks {
		if n := s.Networks[att.Network].Spec; n.Options[driver.Parent] != "" {
			if err := checkParent(n, env); err != nil {
				return refuse(Refused, "container %s cannot start on network %s: %v", sb.Spec.Name, n.Name, err)
			}
		}
	}
	return s.publishable(sb, env)
}

// Drain marks a running sandbox that is about to be stopped. It gets no new connections of the service that it has
// joined. The mark is removed when the process ends.
func (s State) Drain(id model.TaskID) State {
	sb, ok := s.Sandboxes[id]
	if !ok || sb.Draining || sb.State != model.SandboxRunning {
		return s
	}
	sb.Draining = true
	return s.withSandbox(sb)
}

// Stop requests the end of a sandbox's process: a signal, and SIGKILL after grace. An empty signal or a negative
// grace means the sandbox's own setting. A sandbox that is not running is not changed.
func (s State) Stop(ref, signal string, grace time.Duration) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil || !sb.Active() {
		return s, sb, err
	}
	sb.Wanted, sb.StopSignal, sb.StopGrace, sb.Again = false, signal, grace, false
	return s.withSandbox(sb), sb, nil
}

// Restart requests the end of a sandbox's process like Stop, and then another start. A sandbox that is not active is
// started. If it could not start again, its process goes on.
func (s State) Restart(ref, signal string, grace time.Duration, env Env) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	switch {
	case err != nil:
		return s, sb, err
	case !sb.Active():
		return s.Start(ref, env)
	case sb.Removing:
		return s, sb, refuse(Refused, "container %s is being removed", sb.Spec.Name)
	}
	if err := s.startable(sb, env); err != nil {
		return s, sb, err
	}
	sb.Wanted, sb.StopSignal, sb.StopGrace, sb.Again = false, signal, grace, true
	return s.withSandbox(sb), sb, nil
}

// Kill records that a signal is sent to a sandbox's process, which must be running. If final is set, the restart
// policy does not start it again.
func (s State) Kill(ref string, final bool) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	switch {
	case err != nil:
		return s, sb, err
	case sb.State != model.SandboxRunning && !sb.Starting():
		return s, sb, refuse(Refused, "container %s does not run", sb.Spec.Name)
	case !final || sb.Last:
		return s, sb, nil
	}
	sb.Last = true
	return s.withSandbox(sb), sb, nil
}

// StartWithDaemon starts the stopped sandboxes with the restart policy always. If an earlier daemon ended after it
// had drained a sandbox, that sandbox is stopped.
func (s State) StartWithDaemon(env Env) (State, []error) {
	var errs []error
	for _, sb := range s.SortedSandboxes() {
		if sb.Draining && sb.Wanted && sb.Adoption == nil {
			sb.Wanted, sb.StopSignal, sb.StopGrace, sb.Again = false, "", -1, false
			s = s.withSandbox(sb)
			continue
		}
		if !sb.Spec.StartWithDaemon || sb.Active() || sb.Run == 0 || sb.Removing {
			continue
		}
		next, _, err := s.Start(string(sb.ID), env)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		s = next
	}
	return s, errs
}

// AfterBoot marks sandboxes as ended if they were running when the state was saved but have no record on the host,
// because it has been rebooted. The agent would notice this later, too. But an earlier command would still treat them
// as running.
func (s State) AfterBoot(recorded func(model.TaskID) bool, now time.Time) State {
	for _, sb := range s.SortedSandboxes() {
		if sb.State == model.SandboxRunning && !recorded(sb.ID) {
			s = s.Report(sb.ID, sb.Run, model.TaskStatus{State: model.TaskFailed}, now)
		}
	}
	return s
}

// Report is ReportRun without the time of the process's start.
func (s State) Report(id model.TaskID, run uint64, st model.TaskStatus, now time.Time) State {
	return s.ReportRun(id, run, st, time.Time{}, now)
}

// ReportRun stores the status of a sandbox's process. started is zero unless that process is known to have started.
// Reports about an earlier run or an earlier state are ignored.
func (s State) ReportRun(id model.TaskID, run uint64, st model.TaskStatus, started, now time.Time) State {
	sb, ok := s.Sandboxes[id]
	if !ok || run != sb.Run || st.State < sb.Status.State || sb.Status.State.Terminal() {
		return s
	}
	if st.At.IsZero() {
		st.At = now
	}
	if st.State == model.TaskFailed && st.ExitCode == 0 {
		st.ExitCode = exitKilled
	}
	switch {
	case st.State == model.TaskRunning:
		if sb.State != model.SandboxRunning {
			sb.State, sb.Started = model.SandboxRunning, cmp.Or(started, st.At)
		}
		sb.Status = st
	case st.State.Terminal():
		sb = ended(sb, st, started, now)
	default:
		st.ExitCode = sb.Status.ExitCode // exit code of the previous run
		sb.Status = st
	}
	return s.withSandbox(sb)
}

// ended records the end of a run, and begins the next one if that is due. A run without a process is no success.
func ended(sb Sandbox, st model.TaskStatus, started, now time.Time) Sandbox {
	switch {
	case sb.State == model.SandboxRunning:
	case st.State == model.TaskRejected:
		st.ExitCode = cmp.Or(st.ExitCode, exitCannotStart)
	case !started.IsZero(), st.State != model.TaskShutdown: // it ended before it was observed as running
		sb.Started = cmp.Or(started, st.At)
	case sb.State == model.SandboxRestarting: // it was stopped between two runs
		st.ExitCode = sb.Status.ExitCode
	default:
		st.ExitCode = exitStopped
	}
	sb.Finished, sb.Draining = st.At, false
	if !sb.Started.IsZero() && sb.Finished.Sub(sb.Started) >= wellAfter && sb.State == model.SandboxRunning {
		sb.Failures = 0
	}
	if sb.Again && !sb.Removing {
		sb.Run, sb.Wanted, sb.Again, sb.Last, sb.Failures, sb.NotBefore = sb.Run+1, true, false, false, 0, time.Time{}
		sb.StopSignal, sb.StopGrace, sb.State = "", -1, model.SandboxRestarting
		sb.Status = model.TaskStatus{State: model.TaskAssigned, At: st.At, Message: "restarting", ExitCode: st.ExitCode}
		return sb
	}
	if !restarts(sb, st) {
		sb.Status, sb.State, sb.Ports = st, model.SandboxExited, nil
		if sb.Spec.AutoRemove {
			sb.Removing, sb.Wanted = true, false
		}
		return sb
	}
	delay := sb.Spec.Task.Restart.Delay
	if delay == 0 {
		delay = min(mostDelay, firstDelay<<min(sb.Failures, 16))
	}
	sb.Run, sb.Restarts, sb.Failures = sb.Run+1, sb.Restarts+1, sb.Failures+1
	sb.State, sb.NotBefore = model.SandboxRestarting, now.Add(delay)
	sb.Status = model.TaskStatus{State: model.TaskAssigned, At: st.At, Message: "restarting",
		Err: st.Err, Cause: st.Cause, ExitCode: st.ExitCode}
	return sb
}

// restarts reports whether the policy restarts an ended process. A process that has never run is not restarted,
// because its creator gets the error.
func restarts(sb Sandbox, st model.TaskStatus) bool {
	p := sb.Spec.Task.Restart
	switch {
	case !sb.Wanted, sb.Last, sb.Started.IsZero(), sb.Follows != "":
		return false
	case sb.Adoption != nil: // only the holder of the resolver's sockets has ended, and the container needs another
		return true
	case p.Condition == model.RestartNone, p.Condition == model.RestartOnFailure && st.State == model.TaskComplete:
		return false
	}
	return p.MaxAttempts == 0 || sb.Failures < p.MaxAttempts
}

// NextDue returns the time of the next pending restart, or the zero time.
func (s State) NextDue(now time.Time) time.Time {
	var next time.Time
	for _, sb := range s.Sandboxes {
		if at := sb.NotBefore; at.After(now) && sb.State == model.SandboxRestarting && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}
