package runner

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

const (
	retryAfter = 200 * time.Millisecond // after a failed step; doubled each time
	retryMost  = 5 * time.Second
)

// runner applies the decisions of task.Decide for one task, in one goroutine.
type runner struct {
	all  *Runners
	cfg  Config
	id   swarmnet.TaskID
	wake chan struct{}
	// stale is set if the fabric has changed in a way that affects the sandbox.
	stale atomic.Bool
	// polls is set while a timer of containerStarts is pending.
	polls atomic.Bool
	// appliedAt is the start of the last pass over the sandbox if it changed nothing, and otherwise its end, in
	// nanoseconds.
	appliedAt atomic.Int64
	// admitted is set from admit until the workload has started. postgres is the result of postgresDir.
	admitted atomic.Bool
	postgres atomic.Pointer[string]
	succeeds atomic.Bool // see noteSuccession
	// stage is for the tasks that follow this one. joining is set while the workload is being started.
	stage   atomic.Int32
	joining atomic.Bool
	// mayLinger is set while the last decision needs the sandbox of a service's task.
	mayLinger atomic.Bool
	// unchecked is the reason why the last health check could not be run, or nil.
	unchecked atomic.Pointer[error]

	mu             sync.Mutex // protects the fields that other goroutines set
	want           desired.Task
	told           uint64 // revision with the current desired state
	revision       uint64 // of the last assignment set with the task
	env            []string
	secrets        secrets.Given
	node           swarmnet.Node
	have           bool // want has been set
	fabric         bool // the fabric has the networks of the task
	dropped        bool
	blocked        error
	resumed        bool
	hold           string
	health         health
	healthLog      []executor.ProbeResult
	probe          executor.Probe
	sandboxApplied func() (bool, error) // whether the desired network of the sandbox has been applied, or refused by its driver
	changes        uint64               // number of changes of the desired network
	handed         uint64               // number of those that the network's loop has received
	applied        func() bool          // whether the state of the loop has been applied; nil: there is no loop
	keeper         *network             // copy of net for other goroutines

	// Only the runner's goroutine uses the following fields.
	net      *network
	rows     map[swarmnet.EndpointID]row // published gossip rows
	reported swarmnet.TaskStatus
	attached bool // the resolver has the sockets of the sandbox
	released bool
	checks   context.CancelFunc // stops the health checks; nil: there are none
	recheck  *time.Timer        // wakes a second writer
	fetch    *fetch
	paths    *pathCheck

	deviceTimer *time.Timer    // see awaitDevices
	leaseTimer  *time.Timer    // see fenceSandbox
	launching   <-chan error   // the result of a start that launch has not waited for
	dataCheck   *time.Timer    // repeats awaitData
	login       swarmnet.Login // with which fetch was begun
	stopGrace   time.Duration  // of the last request to stop
	starts      int
	startErr    error
	failures    int                  // failed steps in a row
	sandboxRun  uint64               // run of the sandbox to which the fields above belong
	networks    []swarmnet.NetworkID // networks of the task in the resolver
	internal    bool
	onlyTask    bool      // the resolver has the task as its service's only one
	clientSince time.Time // start of waiting for the client of a run
	blockedAt   time.Time // start of Assignment.Blocked
	draining    time.Time // start of draining by the node itself; zero: it does not drain
	stoppedAt   time.Time // start of the grace period, as far as this daemon knows
	waitsSince  time.Time // start of waiting for the node's own balancers; zero: it does not wait

	afterFailure *nodeTest   // see explainRejection
	duringWait   *nodeTest   // see leaveFaultyRuntime
	leftFor      error       // the fault for which that has rejected the task
	dyingSince   time.Time   // see limitStop
	deathCheck   *time.Timer // repeats it

	deviceSince time.Time                 // see checkOwner
	steadyAt    atomic.Pointer[time.Time] // of the last step, if the task then just ran
}

func newRunner(all *Runners, id swarmnet.TaskID) *runner {
	return &runner{all: all, cfg: all.cfg, id: id, wake: make(chan struct{}, 1), rows: map[swarmnet.EndpointID]row{}}
}

// update sets the desired state of the task. If nothing has changed, the runner only acts if look is set.
func (r *runner) update(a Assignment, look bool) {
	t, given := a.Task, secrets.For(a.Task.Task, a.Secrets)
	r.mu.Lock()
	differs := !r.have || !ordered.Copies(&r.want, &t) // the planner passes on the tasks that it has not computed again
	sandbox := !r.have || differs && !reflect.DeepEqual(r.want.Sandbox, t.Sandbox)
	network := sandbox || differs && (!slices.EqualFunc(r.want.VIPs, t.VIPs, ingress.VIP.Equal) ||
		!slices.Equal(r.want.Gone.Addrs, t.Gone.Addrs) || !r.want.Filter.Equal(t.Filter))
	changed := network || r.dropped || r.fabric != a.Fabric ||
		differs && !reflect.DeepEqual(withoutNetwork(r.want), withoutNetwork(t))
	changed = changed || r.secrets.Missing != given.Missing || r.secrets.Login != given.Login
	changed = changed || r.hold != a.Hold || (r.blocked == nil) != (a.Blocked == nil)
	r.blocked, r.resumed, r.hold = a.Blocked, a.Resumed, a.Hold
	r.secrets, r.node = given, a.Self
	if sandbox {
		r.sandboxApplied = nil
	}
	if network {
		r.changes++
	}
	if !r.have || r.want.Desired != t.Desired || r.want.Status.State != t.Status.State {
		r.told = a.Revision
	}
	r.want, r.revision, r.fabric, r.env, r.have, r.dropped = t, a.Revision, a.Fabric, a.Env, true, false
	r.mu.Unlock()
	if look && !r.rests() || changed {
		r.poke()
	}
}

// rests reports whether a regular look can be skipped. Each change of a task that just runs wakes its runner.
func (r *runner) rests() bool {
	at := r.steadyAt.Load()
	return at != nil && time.Since(*at) < r.all.fullLook()
}

// withoutNetwork returns a task without the parts that its network's loop applies.
func withoutNetwork(t desired.Task) desired.Task {
	t.Sandbox, t.VIPs, t.Gone, t.Filter = desired.Sandbox{}, nil, ingress.Gone{}, nil
	return t
}

// drop means that the task must be removed completely.
func (r *runner) drop() {
	r.mu.Lock()
	r.dropped = true
	r.mu.Unlock()
	r.poke()
}

// refresh makes the runner check the sandbox now.
func (r *runner) refresh() {
	r.stale.Store(true)
	r.poke()
}

// changed is called for an event in the sandbox at a given time. Events before the last pass were caused by it or are
// covered by it.
func (r *runner) changed(at time.Time) {
	if at.UnixNano() > r.appliedAt.Load() {
		r.refresh()
	}
}

// kept returns the loop for the sandbox's network, or nil. due means that there should be one, and gone that the task
// is being removed.
func (r *runner) kept() (n *network, due, gone bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keeper, r.have && r.want.Stack.Own() && r.want.Wanted(), r.dropped
}

// label returns the name of the sandbox as a part of the node's network.
func (r *runner) label() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.have {
		return swarmnet.PartSandbox(swarmnet.ShortID(r.id))
	}
	name, ok := strings.CutSuffix(r.want.Name(), string(r.id))
	if ok { // a task of a service
		name += swarmnet.ShortID(r.id)
	}
	return swarmnet.PartSandbox(name)
}

func (r *runner) poke() { wake.Up(r.wake) }

// run runs until ctx ends or until nothing of the task is left. In the first case it returns false and changes
// nothing.
func (r *runner) run(ctx context.Context) bool {
	defer r.letGo()
	for {
		again, err := r.step(ctx)
		if errors.Is(err, errDropped) {
			return true
		}
		var timer <-chan time.Time
		switch {
		case ctx.Err() != nil:
			return false
		case err != nil:
			r.failures++
			r.cfg.Logger.Warn("task: trying again", "task", swarmnet.ShortID(r.id), "err", err)
			timer = time.After(min(retryMost, retryAfter<<min(r.failures-1, 8)))
		case again:
			r.failures = 0
			continue
		default:
			r.failures = 0
		}
		select {
		case <-ctx.Done():
			return false
		case <-r.wake:
		case <-timer:
		}
	}
}

// networkApplied reports whether the network is in a state that heard accepts, and has been applied.
func (r *runner) networkApplied(heard func(desired.Task) bool) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !heard(r.want):
		return false, nil
	case r.want.Desired >= swarmnet.DesireShutdown || !r.want.Stack.Own():
		return true, nil
	case r.sandboxApplied == nil:
		return false, nil
	}
	ok, err := r.sandboxApplied()
	return ok && !r.want.Stack.Awaits, err
}
