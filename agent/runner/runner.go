package runner

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/spec/secrets"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// runner applies the decisions of task.Decide for one task, in one goroutine.
type runner struct {
	runners *Runners
	cfg     Config
	id      model.TaskID
	wake    chan struct{}
	// sandboxStale is set if a kernel event requires a full check of the sandbox.
	sandboxStale atomic.Bool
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

	mu        sync.Mutex // protects the fields that other goroutines set
	snapshot             // each step works on a copy
	revision  uint64     // of the last assignment set with the task
	healthLog []executor.ProbeResult
	probe     executor.Probe

	// The sandbox's network has its own loop, net, to which the runner hands each version: see sandboxsync.go.
	sandboxApplied   func() (bool, error) // for commands: whether the interfaces exist, or their driver's refusal
	handedNetVersion uint64               // the last netVersion that the loop has received
	balancingApplied func() bool          // for acknowledgements: whether it has applied that; nil: there is no loop
	sharedNet        *sandboxNetwork      // net, for other goroutines

	// Only the runner's goroutine uses the following fields.
	nextStep time.Time // the earliest wake-up that the current step has asked for, or zero: see timer.go
	waits    waits
	sockets  socketPoller // while the task waits for its workload to listen

	net          *sandboxNetwork                // applies the sandbox's network; may be nil
	rows         map[model.EndpointID]gossipRow // published gossip rows
	resolver     resolverLink
	reported     model.TaskStatus
	reportedIn   uint64             // the cluster's epoch at that report
	localBinds   *bool              // see hasLocalBinds; nil until it is known
	released     bool               // release has removed the task's network
	cancelChecks context.CancelFunc // stops the health checks; nil: there are none

	currentRun uint64      // counts the starts of a standalone task; 0 for a service's task
	fetch      *imageFetch // the download of its image

	volumesAdopted bool       // see adoptVolumes
	pathCheck      *pathCheck // whether the file systems of its host paths answer
	starts         startAttempts
	stopRequest    stopRequest
	nodeTests      nodeTests

	// steadyAt is the time of the last step, if it found the task running steadily. Other goroutines read it: see
	// isSteady.
	steadyAt atomic.Pointer[time.Time]
}

func newRunner(runners *Runners, id model.TaskID) *runner {
	return &runner{
		runners: runners, cfg: runners.cfg, id: id,
		wake: make(chan struct{}, 1), rows: map[model.EndpointID]gossipRow{},
	}
}

// update sets the desired state of the task. If nothing has changed, the runner only acts if recheck is set.
func (r *runner) update(a Assignment, recheck bool) {
	t, taskSecrets := a.Task, secrets.For(a.Task.Task, a.Secrets)
	r.mu.Lock()
	// Copies reports whether two structs have the same bytes. That is so for a task that the planner has not computed
	// again, and saves the deep comparisons.
	mayDiffer := !r.hasWant || !model.Copies(&r.want, &t)
	sandboxChanged := !r.hasWant || (mayDiffer && !reflect.DeepEqual(r.want.Sandbox, t.Sandbox))
	networkChanged := sandboxChanged || (mayDiffer && !haveSameRules(&r.want, &t))
	changed := networkChanged || r.dropped || r.fabricReady != a.Fabric
	changed = changed || (mayDiffer && !reflect.DeepEqual(withoutNetwork(r.want), withoutNetwork(t)))
	// A step may be waiting for missing secrets, or downloading with the old login. A new env or node needs no step.
	changed = changed || r.secrets.Missing != taskSecrets.Missing || r.secrets.Login != taskSecrets.Login
	changed = changed || r.holdReason != a.Hold || (r.blockedErr == nil) != (a.Blocked == nil)
	changed = changed || r.clusterEpoch != a.ClusterEpoch
	r.blockedErr, r.resumed, r.holdReason = a.Blocked, a.Resumed, a.Hold
	r.secrets, r.node, r.clusterEpoch = taskSecrets, a.Self, a.ClusterEpoch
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
	t.Sandbox, t.VIPs, t.Gone, t.Filter = overlay.Sandbox{}, nil, ingress.Gone{}, nil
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
		return model.PartSandbox(model.ShortID(r.id))
	}
	name, ok := strings.CutSuffix(r.want.Name(), string(r.id))
	if ok { // a task of a service
		name += model.ShortID(r.id)
	}
	return model.PartSandbox(name)
}

func (r *runner) wakeUp() { wake.Up(r.wake) }

// networkApplied reports whether the desired state includes a change, and its network has been applied. hasChange tests
// the former.
func (r *runner) networkApplied(hasChange func(desired.Task) bool) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !hasChange(r.want):
		return false, nil
	case r.want.Desired >= model.DesireShutdown || !r.want.Stack.Own(): // it needs no namespace of its own
		return true, nil
	case r.sandboxApplied == nil:
		return false, nil
	}
	ok, err := r.sandboxApplied()
	return ok && !r.want.Stack.Awaits, err // Awaits: a driver has yet to create an interface
}
