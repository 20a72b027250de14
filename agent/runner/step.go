package runner

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/spec/redact"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var (
	// errDropped ends a runner, because nothing is left of its task.
	errDropped   = errors.New("nothing is left")
	errOwnerDown = errors.New("the container whose network stack it shares has stopped: start that first")
)

// snapshot has the inputs of a step that other goroutines set.
type snapshot struct {
	want          desired.Task
	hasWant       bool   // want has been set
	dropped       bool   // the task must be removed
	stateRevision uint64 // of the last change of want.Desired or want.Status.State; a stop waits until that is applied
	clusterEpoch  uint64
	netVersion    uint64 // counts the changes of the desired network
	env           []string
	secrets       secrets.Given // the task's secrets and registry login
	node          model.Node
	health        health
	fabricReady   bool   // the bridges of the task's networks exist
	blockedErr    error  // the fault that keeps the sandbox from being created
	resumed       bool   // the task is from the node's disk, and starts again after a boot
	holdReason    string // why such a task must not start yet, or ""
}

func (r *runner) takeSnapshot() snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.snapshot
}

// startAttempts records the starts of a workload that have not simply succeeded.
type startAttempts struct {
	failed  int          // in the current run
	lastErr error        // of the last failed one
	slow    <-chan error // the result of a slow start, which continues in the background
}

// stopRequest records the stop of a workload.
type stopRequest struct {
	grace time.Duration // of the last request
	at    time.Time     // start of the grace period, as far as this daemon knows
}

// step makes one decision and applies it. It returns the earliest time at which it must run again, or zero if it only
// waits for changes that wake the runner.
func (r *runner) step(ctx context.Context) (next time.Time, err error) {
	r.nextStep = time.Time{}
	err = r.decideAndApply(ctx)
	return r.nextStep, err
}

func (r *runner) decideAndApply(ctx context.Context) error {
	r.steadyAt.Store(nil)
	s := r.takeSnapshot()
	switch {
	case s.dropped:
		return r.removeTask(ctx, s.want, s.resumed)
	case !s.hasWant:
		return nil // the desired state will follow
	case s.holdReason != "":
		r.publishEndpoints(s.want, gossip.EndpointDraining) // other nodes would assume that it still runs
		return nil
	}

	if r.reportedIn != s.clusterEpoch { // a restored backup may lack the earlier reports
		r.reported, r.reportedIn = model.TaskStatus{}, s.clusterEpoch
	}

	// Observe.
	workload := r.workloadStatus(s.want)
	r.finishSlowStart(workload) // collects the result of a start that has continued in the background
	if err := r.endAbandonedConsole(s.want, workload); err != nil {
		return err
	}
	s.want.Spec.Health = effectiveHealthCheck(s.want.Spec.Health, workload.Image)
	want := s.want
	in, secretContents := r.gatherInput(ctx, s, workload)

	// Decide. Each call may replace the decision so far. out has the action, the status for the managers, the state of
	// the endpoints for gossip (Row), and whether the sandbox must exist.
	out := r.decide(want, in)
	out, err := r.awaitFencingLeaseOnLAN(ctx, want, workload, out) // its address there is valid only with the lease
	if err != nil {
		return err
	}
	out = r.abandonIfUnkillable(want, workload, out)
	out = r.explainRejection(ctx, want, out)
	r.mayLinger.Store(out.Sandbox && !want.Standalone()) // its network may have to outlast it, for unsent data
	r.enterStage(stageOf(in, out))                       // for the runners of its sidecars
	r.noteSuccession(want.Task, out)                     // a task that replaces one here gets its volumes first
	if out.Action == task.Start {
		out = r.admitWriter(ctx, want.Task, out) // waits while another workload writes to the same data
		defer r.writerAdmitted.Store(false)
	}
	if out.Action == task.Start {
		out = r.admitOneOff(want, out) // a task of `service run` may wait for its client, and starts only once
	}
	if s.resumed && out.Row == gossip.EndpointUnknown {
		out.Row = gossip.EndpointDraining // without a row, other nodes assume that it still runs
	}

	// Report.
	out.Status = redact.Status(out.Status, want.Spec)
	r.recordObservation(want.Task, out.Status, workload)
	if err := r.reportStatus(want, out.Status); err != nil {
		return err
	}

	// Apply.
	inUse := out.Sandbox || want.Stack.Lent                   // Lent: it has ended, but others use its namespace
	hasNamespace := want.Stack.Own() && !want.Stack.Unmounted // Unmounted: another engine's, and not usable yet
	switch {
	case !inUse || !hasNamespace:
		r.recordHandOver(s.netVersion, nil) // there is nothing to apply, so the node's acknowledgement need not wait
	case want.Ready && s.fabricReady:
		r.updateNetwork(ctx, want, s.netVersion)
	}
	r.attachResolver(want, workload)
	r.adoptVolumes(ctx, want.Task, workload)
	r.publishEndpoints(want, out.Row)
	r.syncHealthChecks(ctx, want, workload, out)
	staysRunning := want.Wanted() && want.Status.State == model.TaskRunning && out.Status.State == model.TaskRunning
	// Periodic rechecks can skip a running task whose network works (Network), and that has no health check (Checked).
	if staysRunning && in.Network && !in.Checked && !workload.Stopping {
		r.steadyAt.Store(new(time.Now()))
	}
	return r.performAction(ctx, out.Action, want, workload, s.env, secretContents)
}

// effectiveHealthCheck returns the health check of a task: that of its spec, completed with the times of its image, or
// else that of the image. The arguments and the result may be nil.
func effectiveHealthCheck(ofSpec *model.HealthCheck, image *executor.ImageSettings) *model.HealthCheck {
	switch {
	case image == nil:
		return ofSpec
	case ofSpec == nil:
		return image.Check
	}
	return new(ofSpec.WithImage(image.CheckTimes))
}

// gatherInput returns the input of task.Decide, and the contents of the task's secrets for a start. It also starts the
// background work on which the input depends: the image's download, and tests of the runtime.
func (r *runner) gatherInput(ctx context.Context, s snapshot, workload executor.Status,
) (in task.Input, secretContents [][]byte) {
	want, lastHealth := s.want, s.health
	if lastHealth.verdict == task.HealthUnknown && want.Status.Ailing() { // the verdict of an earlier daemon
		lastHealth = health{task.Ailing, errors.New(want.Status.Cause.Subject)}
	}
	// Told and ToldHealth are the state and the health that the managers have.
	in = task.Input{
		Desired: want.Desired, Told: want.Status.State, Workload: workload,
		Starts: r.starts.failed, StartErr: r.starts.lastErr,
		Checked: want.Spec.Health != nil, Health: lastHealth.verdict, HealthErr: lastHealth.err,
	}
	in.ReportOnly, in.ToldHealth = in.Checked && want.Spec.Health.ReportOnly, want.Status.Health
	if r.fetch != nil && r.fetch.login != s.secrets.Login {
		r.endFetch() // the next fetch uses the new credentials
	}
	in.NoSecrets = s.secrets.Missing
	if !in.NoSecrets {
		secretContents, in.SecretsErr = s.secrets.Contents(want.Task, s.node)
		in.Image = r.ensureImage(ctx, want, workload, s.secrets.Login)
	}
	// A one-off task (RunOf) does not wait until it listens on a port.
	in.NotListening = want.Spec.RunOf == nil && r.awaitsListening(want, workload)
	in.Spread = r.hasDrainSpread(want, in) // gossip has had the time to tell other nodes that the task drains
	in.InBalancers = r.isInLocalBalancers(want, s.stateRevision, workload)
	in.Lingers = r.mustLinger(want, workload)
	in.AwaitsEndpoints = want.AwaitsEndpoints()
	r.addNetworkInput(want, s.blockedErr, &in)
	r.leaveFaultyRuntime(ctx, want, s.resumed, &in) // gives the task up if it waits for a broken container runtime
	return in, secretContents
}

// addNetworkInput sets the fields of in that say whether the task's network is usable (Network). If not, they say
// why (NetworkErr), for how long (NetworkFor), and whether that is permanent (NetworkRefused).
//
// want.Stack describes the task's network namespace. That is its own, the host's, or another sandbox's. In the last
// case, the mode is ModeShared, and Stack.Owner names the sandbox. If that is a service's task, Follows names it, too.
func (r *runner) addNetworkInput(want desired.Task, blockedErr error, in *task.Input) {
	if r.net != nil {
		in.Network, in.NetworkFor, in.NetworkErr = r.net.state()
		// The sandbox may have broken since the last run. Awaits means that a driver has yet to create an interface.
		in.Network = in.Network && in.NetworkErr == nil && !want.Stack.Awaits
		in.NetworkRefused = driverRefusal(in.NetworkErr) != nil
	}
	if want.Stack.Follows != "" { // it shares the namespace of a service's task
		r.followOwner(want, in)
	} else if !want.Stack.Own() { // it shares that of the host, or of a standalone container
		in.Network = want.Ready
		if want.Stack.OwnerDown {
			in.NetworkErr, in.NetworkRefused = errOwnerDown, true
		}
	}
	if blockedFor := r.trackBlocked(blockedErr); blockedFor >= blockedReportDelay && !in.Network {
		in.NetworkErr, in.NetworkFor = blockedErr, blockedFor
	}
}

// performAction starts, stops or releases the workload.
func (r *runner) performAction(ctx context.Context, action task.Action, want desired.Task, workload executor.Status,
	env []string, secretContents [][]byte) error {
	switch action {
	case task.Wait:
		// Stopping means that it has got its signal, and Exiting that its processes have ended already.
		inGracePeriod := workload.Stopping && !workload.Exiting
		stopping := want.Standalone() && want.Desired >= model.DesireShutdown && inGracePeriod
		if stopping && want.Spec.StopGracePeriod != r.stopRequest.grace { // a second request can shorten the wait
			return r.stop(want)
		}
	case task.Start:
		if err := r.start(ctx, want, env, secretContents); err != nil {
			return err
		}
		r.stepAgainIn(0)
	case task.Stop:
		if r.awaitsSidecars(want) {
			return nil
		}
		return r.stop(want)
	case task.Release:
		switch {
		case want.Standalone() && !want.Status.State.Terminal() && !want.Stack.Lent:
			// The next desired state decides whether the sandbox stays, for another run or for those that share it.
			return nil
		case want.Stack.Lent: // other sandboxes still use its network stack
			r.endChecks()
			return nil
		}
		return r.release(ctx, want)
	}
	return nil
}

// workloadStatus returns the observed status of the workload. A standalone task has the number of its desired run in
// SpecVersion. If that has changed, workloadStatus resets the runner's state of the earlier run, whose end does not
// count.
func (r *runner) workloadStatus(want desired.Task) executor.Status {
	workload := r.cfg.Executor.Status(r.id)
	if !want.Standalone() {
		return workload
	}
	if r.currentRun != want.SpecVersion {
		r.currentRun, r.starts.failed, r.starts.lastErr = want.SpecVersion, 0, nil
		r.reported, r.released = model.TaskStatus{}, false
		r.setHealth(health{})
	}
	if workload.Phase >= executor.Ended && workload.Run != want.SpecVersion {
		return executor.Status{ID: r.id}
	}
	return workload
}

// start waits until few enough other tasks are starting, and starts the workload. It counts a failure only if the
// executor has no status for it.
func (r *runner) start(ctx context.Context, want desired.Task, env []string, secretContents [][]byte) error {
	releaseSlot, err := r.runners.acquireStartSlot(ctx, want.Spec.Container != nil)
	if err != nil {
		return err
	}
	releaseSlot = sync.OnceFunc(releaseSlot)
	defer releaseSlot()
	r.starting.Store(true)
	defer r.starting.Store(false)
	if r.startObstacle(want) != "" || r.checkOwner(want) != nil { // an obstacle has come up during the wait
		return nil
	}
	// Other sandboxes may still use the stack, and our DNS sockets would block those of the new shim.
	r.detachAndEndChecks()
	s := want.Spec
	spec := executor.Spec{
		ID: r.id, Settings: s, Contents: secretContents, Env: env, OwnNetwork: want.Stack.Own(), Lease: r.leaseStart(),
		Command: s.Command, Dir: s.Dir, User: s.User, Stdin: s.Stdin, TTY: s.TTY, Container: s.Container,
		Limits: s.Resources.Limits, Ulimits: s.Ulimits, OOMScoreAdj: s.OOMScoreAdj,
		Privileges: s.Privileges, Mounts: s.Mounts, Sysctls: s.Sysctls,
		DeviceRules: want.Stack.DeviceRules, TmpfsOptions: want.Stack.TmpfsOptions,
	}
	if want.Standalone() {
		spec.Run = want.SpecVersion
	}
	spec.Backlog = int(r.runners.waitingContainers.Load()) // the other containers that wait to start
	spec.Source = executor.SourceOf(want.Task)
	spec.Hold = want.Stack.Adoption != nil // another engine runs the container, so the shim only holds DNS sockets
	netOwner := want
	if want.Stack.Mode == model.ModeShared {
		netOwner = r.runners.Wanted(want.Stack.Owner)
		// The task also shares the owner's resolv.conf, unless another engine runs the owner and has that file.
		if netOwner.Stack.Adoption == nil {
			spec.NetworkOf = want.Stack.Owner
		}
	}
	spec.ResolvConf, spec.Hosts = r.cfg.Resolver.Files(netOwner)
	spec.Hostname = netOwner.Hostname()
	switch {
	case want.Stack.Own():
		spec.NetnsPath, spec.DNS = r.cfg.Sandboxes.Path(want.Sandbox.Name), netip.MustParseAddrPort(model.ResolverAddr)
	case want.Stack.Mode == model.ModeShared:
		spec.NetnsPath = r.cfg.Sandboxes.Path(want.Sandbox.Name)
	case want.Spec.Hostname == "":
		spec.Hostname = r.cfg.Hostname
	}
	err = r.claimOneOff(want) // records on disk that a task which may start only once has done so
	if err == nil {
		err = r.launch(ctx, spec, releaseSlot)
	}
	st := r.cfg.Executor.Status(r.id)
	hasStatus := st.Phase != executor.Absent && st.Run == spec.Run
	if hasStatus || ctx.Err() != nil {
		return nil // its status has the result, or the runner is ending; neither counts as a failed attempt
	}
	r.starts.failed++
	r.starts.lastErr = err
	return err
}

// stop sends the stop signal. It is called after all nodes have stopped sending new connections to the workload. If the
// managers stop a task, they have waited for the acknowledgements of all nodes. If the node itself does, it has waited
// long enough for gossip.
func (r *runner) stop(want desired.Task) error {
	r.stopRequest.grace = want.Spec.StopGracePeriod
	grace := cmp.Or(want.Spec.StopGracePeriod, model.DefaultStopGracePeriod)
	return r.cfg.Executor.Stop(r.id, want.Spec.StopSignal, grace)
}
