package runner

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/gossip"
)

var (
	errDropped   = errors.New("nothing is left")
	errOwnerDown = errors.New("the container whose network stack it shares has stopped: start that first")
)

// step makes one decision and applies it. again means that the next step must follow at once.
func (r *runner) step(ctx context.Context) (again bool, err error) {
	r.steadyAt.Store(nil)
	r.mu.Lock()
	want, told, env, have, fabric, dropped, checked, change := r.want, r.told, r.env, r.have, r.fabric, r.dropped, r.health, r.changes
	given, node, blocked, resumed, hold := r.secrets, r.node, r.blocked, r.resumed, r.hold
	r.mu.Unlock()
	switch {
	case dropped:
		return r.takeAway(ctx, want, resumed)
	case !have:
		return false, nil // the desired state will follow
	case hold != "":
		r.publish(want, gossip.EndpointDraining)
		return false, nil
	}
	w := r.workload(want)
	r.endLaunch(w)
	if err := r.endAbandonedConsole(want, w); err != nil {
		return false, err
	}
	if w.Image != nil {
		if own := want.Spec.Health; own != nil {
			want.Spec.Health = new(own.WithImage(w.Image.CheckTimes))
		}
		want.Spec.Health = cmp.Or(want.Spec.Health, w.Image.Check)
	}
	if checked.verdict == task.HealthUnknown && want.Status.Ailing() { // the verdict of an earlier daemon
		checked = health{task.Ailing, errors.New(want.Status.Cause.Subject)}
	}
	in := task.Input{
		Desired: want.Desired, Told: want.Status.State, Workload: w,
		Starts: r.starts, StartErr: r.startErr,
		Checked: want.Spec.Health != nil, Health: checked.verdict, HealthErr: checked.err,
	}
	in.ReportOnly, in.ToldHealth = in.Checked && want.Spec.Health.ReportOnly, want.Status.Health
	if r.login != given.Login {
		r.login = given.Login
		r.endFetch() // the next one has the new login
	}
	var contents [][]byte
	in.NoSecrets = given.Missing
	if !in.NoSecrets {
		contents, in.SecretsErr = given.Contents(want.Task, node)
		in.Image = r.image(executor.WithLogin(ctx, given.Login), want, in.Workload)
	}
	in.NotListening = want.Spec.RunOf == nil && r.notListening(want, in.Workload)
	in.Spread = r.spread(want, in)
	in.InBalancers = r.inBalancers(want, told, in.Workload)
	in.Lingers = r.lingers(want, w)
	in.AwaitsEndpoints = want.AwaitsEndpoints()
	if r.net != nil {
		in.Network, in.NetworkFor, in.NetworkErr = r.net.state()
		in.Network = in.Network && in.NetworkErr == nil && !want.Stack.Awaits // it may have broken since the last run
		in.NetworkRefused = refusal(in.NetworkErr) != nil
	}
	if want.Stack.Follows != "" {
		r.followOwner(want, &in)
	} else if !want.Stack.Own() {
		in.Network = want.Ready
		if want.Stack.OwnerDown {
			in.NetworkErr, in.NetworkRefused = errOwnerDown, true
		}
	}
	if lasting := r.blockedFor(blocked); lasting >= blockedQuietly && !in.Network {
		in.NetworkErr, in.NetworkFor = blocked, lasting
	}
	r.leaveFaultyRuntime(ctx, want, resumed, &in)
	out, err := r.fenceSandbox(ctx, want, w, r.decide(want, in))
	if err != nil {
		return false, err
	}
	out = r.limitStop(want, w, out)
	out = r.explainRejection(ctx, want, out)
	r.mayLinger.Store(out.Sandbox && !want.Standalone())
	r.enterStage(stageOf(in, out))
	r.noteSuccession(want.Task, out)
	if out.Action == task.Start {
		out = r.admit(ctx, want.Task, out)
		defer r.admitted.Store(false)
	}
	if out.Action == task.Start {
		out = r.startOnce(want, out)
	}
	if resumed && out.Row == gossip.EndpointUnknown {
		out.Row = gossip.EndpointDraining // without a row, other nodes assume that it still runs
	}
	r.observe(want.Task, out.Status, w)
	if err := r.report(want, out.Status); err != nil {
		return false, err
	}
	if (out.Sandbox || want.Stack.Lent) && want.Stack.Own() && !want.Stack.Unmounted {
		if want.Ready && fabric {
			r.keepNetwork(ctx, want, change)
		}
	} else {
		r.handOver(change, nil) // there is no sandbox with virtual addresses
	}
	r.attach(want, in.Workload)
	r.publish(want, out.Row)
	r.check(ctx, want, in.Workload, out)
	if want.Wanted() && want.Status.State == swarmnet.TaskRunning && out.Status.State == swarmnet.TaskRunning &&
		in.Network && !in.Checked && !w.Stopping {
		r.steadyAt.Store(new(time.Now()))
	}
	switch out.Action {
	case task.Wait:
		stopping := want.Standalone() && want.Desired >= swarmnet.DesireShutdown && w.Stopping && !w.Exiting
		if stopping && want.Spec.StopGracePeriod != r.stopGrace { // a second request can shorten the wait
			return false, r.stop(want)
		}
	case task.Start:
		return true, r.start(ctx, want, env, contents)
	case task.Stop:
		if r.awaitsSidecars(want) {
			return false, nil
		}
		return false, r.stop(want)
	case task.Release:
		switch {
		case want.Standalone() && !want.Status.State.Terminal() && !want.Stack.Lent:
			return false, nil // the next desired state decides whether it continues in another run or for sandboxes that share its stack
		case want.Stack.Lent:
			r.endChecks()
			return false, nil
		}
		return false, r.release(ctx, want)
	}
	return false, nil
}

// workload returns the observed status of the workload. The end of an earlier run of a sandbox does not count for the
// desired run.
func (r *runner) workload(want desired.Task) executor.Status {
	w := r.cfg.Executor.Status(r.id)
	if !want.Standalone() {
		return w
	}
	if r.sandboxRun != want.SpecVersion {
		r.sandboxRun, r.starts, r.startErr, r.reported, r.released = want.SpecVersion, 0, nil, swarmnet.TaskStatus{}, false
		r.judge(health{})
	}
	if w.Phase >= executor.Ended && w.Run != want.SpecVersion {
		return executor.Status{ID: r.id}
	}
	return w
}

func (r *runner) start(ctx context.Context, want desired.Task, env []string, contents [][]byte) error {
	release, err := r.all.workloadSlot(ctx, want.Spec.Container != nil)
	if err != nil {
		return err
	}
	release = sync.OnceFunc(release)
	defer release()
	r.joining.Store(true)
	defer r.joining.Store(false)
	if r.obstacle(want) != "" || r.checkOwner(want) != nil { // it has come up during the wait
		return nil
	}
	r.detach() // other sandboxes may still use the stack, and our sockets would block those of the new holder
	s := want.Spec
	spec := executor.Spec{
		ID: r.id, Settings: s, Contents: contents, Env: env, OwnNetwork: want.Stack.Own(), Lease: r.lease(),
		Command: s.Command, Dir: s.Dir, User: s.User, Stdin: s.Stdin, TTY: s.TTY, Container: s.Container,
		Limits: s.Resources.Limits, Ulimits: s.Ulimits, OOMScoreAdj: s.OOMScoreAdj,
		Privileges: s.Privileges, Mounts: s.Mounts, Sysctls: s.Sysctls,
		DeviceRules: want.Stack.DeviceRules, TmpfsOptions: want.Stack.TmpfsOptions,
	}
	if want.Standalone() {
		spec.Run = want.SpecVersion
	}
	spec.Backlog = int(r.all.backlog.Load())
	spec.Source = executor.SourceOf(want.Task)
	spec.Hold = want.Stack.Adoption != nil
	like := want
	if want.Stack.Mode == swarmnet.ModeShared {
		like = r.all.Wanted(want.Stack.Owner)
		if like.Stack.Adoption == nil { // another engine has the files of its containers
			spec.NetworkOf = want.Stack.Owner
		}
	}
	spec.ResolvConf, spec.Hosts = r.cfg.Resolver.Files(like)
	spec.Hostname = like.Hostname()
	switch {
	case want.Stack.Own():
		spec.NetnsPath, spec.DNS = r.cfg.Sandboxes.Path(want.Sandbox.Name), netip.MustParseAddrPort(swarmnet.ResolverAddr)
	case want.Stack.Mode == swarmnet.ModeShared:
		spec.NetnsPath = r.cfg.Sandboxes.Path(want.Sandbox.Name)
	case want.Spec.Hostname == "":
		spec.Hostname = r.cfg.Hostname
	}
	err = r.claim(want)
	if err == nil {
		err = r.launch(ctx, spec, release)
	}
	if st := r.cfg.Executor.Status(r.id); st.Phase != executor.Absent && st.Run == spec.Run || ctx.Err() != nil {
		return nil // its status has the result
	}
	r.starts, r.startErr = r.starts+1, err
	return err
}

// stop is called after all nodes have stopped sending new connections to the workload. If the managers stop a task,
// they have waited for the acknowledgements of all nodes. If the node itself does, it has waited long enough for
// gossip.
func (r *runner) stop(want desired.Task) error {
	r.stopGrace = want.Spec.StopGracePeriod
	grace := cmp.Or(want.Spec.StopGracePeriod, swarmnet.DefaultStopGracePeriod)
	return r.cfg.Executor.Stop(r.id, want.Spec.StopSignal, grace)
}
