package runner

import (
	"context"
	"errors"
	"net/netip"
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
	minRetryDelay = 200 * time.Millisecond // after a failed step; doubled each time
	maxRetryDelay = 5 * time.Second
)

// runner applies the decisions of task.Decide for one task, in one goroutine.
type runner struct {
	runners *Runners
	cfg     Config
	id      swarmnet.TaskID
	wake    chan struct{}
	// sandboxStale is set if a kernel event requires a full check of the sandbox.
	sandboxStale atomic.Bool
	// pollPending is set while a timer of wakeAfter is pending.
	pollPending atomic.Bool
	// sockets wakes the runner while it waits for the workload to listen.
	sockets socketPoller
	// appliedAt is the time, in nanoseconds, up to which kernel events of the sandbox are ignored. It is the start of
	// the last pass over the sandbox if that changed nothing, and otherwise its end.
	appliedAt atomic.Int64
	// These three keep two workloads from writing to the same data: see writers.go.
	writerAdmitted    atomic.Bool            // set from admitWriter until the workload has started
	cachedPostgresDir atomic.Pointer[string] // the data directory of its PostgreSQL server, once known
	isSuccessor       atomic.Bool            // it replaces a task that runs here, and precedes other waiting writers
	// stage tells the runners of sidecars whether this task starts, runs or ends: see sidecars.go. starting is set
	// while the workload is being started.
	stage    atomic.Int32
	starting atomic.Bool
	// mayLinger is set while a service's task still has its sandbox, which may stay to send its last bytes: see
	// linger.go.
	mayLinger atomic.Bool
	// checkRunErr is the reason why the last health check could not be run, or nil.
	checkRunErr atomic.Pointer[error]

	mu            sync.Mutex // protects the fields that other goroutines set
	want          desired.Task
	stateRevision uint64 // of the last change of want.Desired or want.Status.State; a stop waits until that is applied
	revision      uint64 // of the last assignment set with the task
	env           []string
	secrets       secrets.Given // the task's secrets and registry login
	node          swarmnet.Node
	hasWant       bool   // want has been set
	fabricReady   bool   // the bridges of the task's networks exist
	dropped       bool   // the task must be removed
	blockedErr    error  // the fault that keeps the sandbox from being created
	resumed       bool   // the task is from the node's disk, and starts again after a boot
	holdReason    string // why such a task must not start yet, or ""
	health        health
	healthLog     []executor.ProbeResult
	probe         executor.Probe

	// The sandbox's network has its own loop, net, to which the runner hands each version: see sandboxsync.go.
	sandboxApplied   func() (bool, error) // for commands: whether the interfaces exist, or their driver's refusal
	netVersion       uint64               // counts the changes of the desired network
	handedNetVersion uint64               // the last netVersion that the loop has received
	balancingApplied func() bool          // for acknowledgements: whether it has applied that; nil: there is no loop
	sharedNet        *sandboxNetwork      // net, for other goroutines

	// Only the runner's goroutine uses the following fields.
	net              *sandboxNetwork                   // applies the sandbox's network; may be nil
	rows             map[swarmnet.EndpointID]gossipRow // published gossip rows
	reported         swarmnet.TaskStatus
	localBinds       *bool              // see hasLocalBinds; nil until it is known
	resolverAttached bool               // the resolver has the sockets of the sandbox
	released         bool               // release has removed the task's network
	cancelChecks     context.CancelFunc // stops the health checks; nil: there are none
	writerTimer      *time.Timer        // wakes a task that waits for another writer of its data to end
	fetch            *imageFetch        // the download of its image
	pathCheck        *pathCheck         // whether the file systems of its host paths answer

	deviceTimer          *time.Timer          // wakes a task that waits for its devices
	leaseTimer           *time.Timer          // wakes a task on a LAN to check its fencing lease
	slowStartResult      <-chan error         // the result of a slow start, which continues in the background
	dataTimer            *time.Timer          // wakes a task whose volume or bind mount has lost its data
	warnedOfResolver     bool                 // the log says that its DNS sockets could not be fetched
	login                swarmnet.Login       // the registry credentials of fetch
	stopGrace            time.Duration        // of the last request to stop
	failedStarts         int                  // in the current run
	startErr             error                // of the last of failedStarts
	failedSteps          int                  // failed steps in a row
	currentRun           uint64               // counts the starts of a standalone task; 0 for a service's task
	resolverNetworks     []swarmnet.NetworkID // what the resolver was last told: the task's networks,
	resolverInternal     bool                 // whether none of them has a gateway,
	resolverIsItsService bool                 // whether its service's names resolve to its own addresses,
	resolverBridged      [2]netip.Addr        // its desired.Task.BridgedAddrs,
	resolverHasPolicy    bool                 // and whether it has an egress policy
	clientWaitSince      time.Time            // start of waiting for the client of a one-off task
	blockedSince         time.Time            // since when blockedErr is set
	drainingSince        time.Time            // start of draining by the node itself; zero: it does not drain
	stoppedAt            time.Time            // start of the grace period, as far as this daemon knows
	balancerWaitSince    time.Time            // start of waiting for the node's own balancers; zero: it does not wait

	rejectionTest *nodeTest   // finds out whether the node is to blame for a rejection
	runtimeTest   *nodeTest   // tests the container runtime while the task waits for it
	runtimeFault  error       // the runtime's fault for which the task was rejected
	dyingSince    time.Time   // since when the workload has been killed or exiting
	dyingTimer    *time.Timer // wakes the runner to give up a workload that does not end

	tunnelDeviceSince time.Time // since when a sidecar's owner has had a tunnel device

	// steadyAt is the time of the last step, if it found the task running steadily. Other goroutines read it: see
	// isSteady.
	steadyAt atomic.Pointer[time.Time]
}

func newRunner(runners *Runners, id swarmnet.TaskID) *runner {
	return &runner{
		runners: runners, cfg: runners.cfg, id: id,
		wake: make(chan struct{}, 1), rows: map[swarmnet.EndpointID]gossipRow{},
	}
}

// update sets the desired state of the task. If nothing has changed, the runner only acts if recheck is set.
func (r *runner) update(a Assignment, recheck bool) {
	t, taskSecrets := a.Task, secrets.For(a.Task.Task, a.Secrets)
	r.mu.Lock()
	// Copies reports whether two structs have the same bytes. That is so for a task that the planner has not computed
	// again, and saves the deep comparisons.
	mayDiffer := !r.hasWant || !ordered.Copies(&r.want, &t)
	sandboxChanged := !r.hasWant || (mayDiffer && !reflect.DeepEqual(r.want.Sandbox, t.Sandbox))
	networkChanged := sandboxChanged || (mayDiffer && !haveSameRules(&r.want, &t))
	changed := networkChanged || r.dropped || r.fabricReady != a.Fabric
	changed = changed || (mayDiffer && !reflect.DeepEqual(withoutNetwork(r.want), withoutNetwork(t)))
	// A step may be waiting for missing secrets, or downloading with the old login. A new env or node needs no step.
	changed = changed || r.secrets.Missing != taskSecrets.Missing || r.secrets.Login != taskSecrets.Login
	changed = changed || r.holdReason != a.Hold || (r.blockedErr == nil) != (a.Blocked == nil)
	r.blockedErr, r.resumed, r.holdReason = a.Blocked, a.Resumed, a.Hold
	r.secrets, r.node = taskSecrets, a.Self
	if sandboxChanged {
		r.sandboxApplied = nil
	}
	if networkChanged {
		r.netVersion++
	} else if mayDiffer && r.sharedNet != nil {
		r.sharedNet.loop.SetIfEqual(networkOf(t, r.netVersion)) // so that the comparisons above are verified
	}
	if !r.hasWant || r.want.Desired != t.Desired || r.want.Status.State != t.Status.State {
		r.stateRevision = a.Revision
	}
	r.want, r.revision, r.fabricReady, r.env = t, a.Revision, a.Fabric, a.Env
	r.hasWant, r.dropped = true, false
	r.mu.Unlock()
	if (recheck && !r.isSteady()) || changed {
		r.wakeUp()
	}
}

// haveSameRules reports whether the sandboxes of two tasks have the same virtual addresses, refuse the same vanished
// addresses, and accept the same clients.
func haveSameRules(a, b *desired.Task) bool {
	return slices.EqualFunc(a.VIPs, b.VIPs, ingress.VIP.Equal) && slices.Equal(a.Gone.Addrs, b.Gone.Addrs) &&
		a.Gone.AtMost == b.Gone.AtMost && a.Filter.Equal(b.Filter)
}

// isSteady reports whether a periodic recheck can be skipped, because a recent step found the task running with nothing
// to do. Each change of such a task wakes its runner anyway.
func (r *runner) isSteady() bool {
	at := r.steadyAt.Load()
	return at != nil && time.Since(*at) < r.runners.fullCheckInterval()
}

// withoutNetwork returns a task without the parts that its network's loop applies.
func withoutNetwork(t desired.Task) desired.Task {
	t.Sandbox, t.VIPs, t.Gone, t.Filter = desired.Sandbox{}, nil, ingress.Gone{}, nil
	return t
}

// drop makes the runner remove the task completely.
func (r *runner) drop() {
	r.mu.Lock()
	r.dropped = true
	r.mu.Unlock()
	r.wakeUp()
}

// refresh makes the runner check the sandbox now.
func (r *runner) refresh() {
	r.sandboxStale.Store(true)
	r.wakeUp()
}

// kernelChanged handles a kernel event in the sandbox at a given time. Events before the last pass are ignored, because
// that pass has caused or covered them.
func (r *runner) kernelChanged(at time.Time) {
	if at.UnixNano() > r.appliedAt.Load() {
		r.refresh()
	}
}

// networkLoop returns the sandbox's network, or nil. needsNamespace means that the task should run, in a network
// namespace of its own (Stack.Own). dropped means that it is being removed.
func (r *runner) networkLoop() (n *sandboxNetwork, needsNamespace, dropped bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sharedNet, r.hasWant && r.want.Stack.Own() && r.want.Wanted(), r.dropped
}

// partName returns the name of the sandbox in reports of failures and drift.
func (r *runner) partName() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasWant {
		return swarmnet.PartSandbox(swarmnet.ShortID(r.id))
	}
	name, ok := strings.CutSuffix(r.want.Name(), string(r.id))
	if ok { // a task of a service
		name += swarmnet.ShortID(r.id)
	}
	return swarmnet.PartSandbox(name)
}

func (r *runner) wakeUp() { wake.Up(r.wake) }

// run returns true when nothing of the task is left. If ctx ends first, it returns false and changes nothing.
func (r *runner) run(ctx context.Context) bool {
	defer r.stopGoroutines()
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
			r.failedSteps++
			r.cfg.Logger.Warn("task: trying again", "task", swarmnet.ShortID(r.id), "err", err)
			timer = time.After(min(maxRetryDelay, minRetryDelay<<min(r.failedSteps-1, 8)))
		case again:
			r.failedSteps = 0
			continue
		default:
			r.failedSteps = 0
		}
		select {
		case <-ctx.Done():
			return false
		case <-r.wake:
		case <-timer:
		}
	}
}

// networkApplied reports whether the desired state includes a change, and its network has been applied. hasChange tests
// the former.
func (r *runner) networkApplied(hasChange func(desired.Task) bool) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !hasChange(r.want):
		return false, nil
	case r.want.Desired >= swarmnet.DesireShutdown || !r.want.Stack.Own(): // it needs no namespace of its own
		return true, nil
	case r.sandboxApplied == nil:
		return false, nil
	}
	ok, err := r.sandboxApplied()
	return ok && !r.want.Stack.Awaits, err // Awaits: a driver has yet to create an interface
}
