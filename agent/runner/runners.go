package runner

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/kernelwatch"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// parallelStarts limits how many sandboxes and workloads are created at the same time, parallelUpdates how many
	// sandboxes are changed.
	parallelStarts  = 8
	parallelUpdates = 2
)

// Runners has a runner for each task of the node. Its methods may be called from any goroutine.
type Runners struct {
	cfg         Config
	startSlots  chan struct{} // semaphore for creating sandboxes and workloads
	updateSlots chan struct{} // semaphore for changing sandboxes

	// waitingContainers counts the containers that wait for one of startSlots.
	waitingContainers atomic.Int32

	// These guard the start of tasks that write to volumes or bind mounts: see writers.go and writerhold.go.
	writerAdmission sync.Mutex                            // orders the decisions of admitWriter
	heldWriters     atomic.Pointer[func(model.Task) bool] // matches those that must not start; nil: none

	consoles consoleClients

	mu     sync.Mutex
	byTask map[model.TaskID]*runner
}

// New returns a Runners without tasks.
func New(cfg Config) *Runners {
	return &Runners{
		cfg: cfg, byTask: map[model.TaskID]*runner{},
		startSlots: make(chan struct{}, parallelStarts), updateSlots: make(chan struct{}, parallelUpdates),
	}
}

// Assignment is the desired state of a task.
type Assignment struct {
	desired.Task
	Revision     uint64   // of the assignment set
	ClusterEpoch uint64   // of that set
	Env          []string // environment of the workload
	// Fabric is set if the task's networks exist in the fabric, the namespace with the node's bridges and VXLAN
	// devices.
	Fabric bool
	// Blocked is the fault that keeps the sandbox from being created. It is nil during an ordinary wait.
	Blocked error
	// Resumed means that the task is from the assignments on the node's disk, and has lost its workload in a reboot.
	// Hold is the reason why such a task must not start yet, or "".
	Resumed bool
	Hold    string
	// Secrets are those of the assignment set, and Self is this node, for their templates.
	Secrets map[model.SecretID]model.Secret
	Self    model.Node
}

// Assign sets the desired state of a task. The first call starts its runner, which ends with ctx or when nothing is
// left of the task. wg waits for it. If recheck is set, the runner checks the current state even without a change.
func (rs *Runners) Assign(ctx context.Context, wg *sync.WaitGroup, a Assignment, recheck bool) {
	rs.ensureRunner(ctx, wg, a.ID).update(a, recheck)
}

// Remove removes everything of a task, which may be unknown so far.
func (rs *Runners) Remove(ctx context.Context, wg *sync.WaitGroup, id model.TaskID) {
	rs.ensureRunner(ctx, wg, id).drop()
}

// ensureRunner returns the runner of a task, and starts it if it is new.
func (rs *Runners) ensureRunner(ctx context.Context, wg *sync.WaitGroup, id model.TaskID) *runner {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.byTask[id]
	if r == nil {
		r = newRunner(rs, id)
		rs.byTask[id] = r
		wg.Go(func() {
			if r.run(ctx) { // the task has been removed
				rs.mu.Lock()
				delete(rs.byTask, id)
				rs.mu.Unlock()
				rs.cfg.Node.Removed(ctx, id)
			}
		})
	}
	return r
}

func (rs *Runners) get(id model.TaskID) *runner {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.byTask[id]
}

func (rs *Runners) list() []*runner {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Values(rs.byTask))
}

// IDs returns the tasks that have a runner, in no particular order.
func (rs *Runners) IDs() []model.TaskID {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.Collect(maps.Keys(rs.byTask))
}

// Has reports whether a task has a runner.
func (rs *Runners) Has(id model.TaskID) bool { return rs.get(id) != nil }

// WorkloadChanged wakes the runner of a task, because the status of its workload has changed.
func (rs *Runners) WorkloadChanged(id model.TaskID) {
	if r := rs.get(id); r != nil {
		r.wakeUp()
	}
}

// KernelChanged makes runners check their sandboxes after a kernel event.
func (rs *Runners) KernelChanged(c kernelwatch.Change) {
	for _, r := range rs.list() {
		if c.Lost || c.Sandboxes[string(r.id)] { // if events were lost, any sandbox may have changed
			r.kernelChanged(c.At)
		}
	}
}

// Balanced reports whether the last desired virtual addresses have been applied in every sandbox.
func (rs *Runners) Balanced() bool {
	return !slices.ContainsFunc(rs.list(), func(r *runner) bool { return !r.isBalancingApplied() })
}

// Network is the network namespace of a task.
type Network struct {
	Task model.TaskID
	Part string // its name in reports of failures and drift
	// Due means that the task should have a namespace.
	Due bool
	// Loop keeps the namespace in its desired state. It is nil until the runner has started it.
	Loop interface {
		Diff(ctx context.Context) (lines []string, ok bool, err error)
		Status() reconcile.Status
	}
}

// Networks returns the network of each task that is not being removed, ordered by Part. Tasks without one are included.
func (rs *Runners) Networks() []Network {
	var out []Network
	for _, r := range rs.list() {
		n, due, dropped := r.networkLoop()
		if dropped {
			continue
		}
		network := Network{Task: r.id, Part: r.partName(), Due: due}
		if n != nil {
			network.Loop = n.loop
		}
		out = append(out, network)
	}
	slices.SortFunc(out, func(a, b Network) int { return strings.Compare(a.Part, b.Part) })
	return out
}

// VerifyNetworks makes the loop of each sandbox that has had a delta verify its caches.
func (rs *Runners) VerifyNetworks() {
	for _, r := range rs.list() {
		if n, _, _ := r.networkLoop(); n != nil {
			n.loop.Verify()
		}
	}
}

// NetworkApplied is for a caller that has changed a task's networks, and waits for the result. It reports whether the
// runner's desired state includes the change, as hasChange tells, and has been applied. If a driver refuses the state,
// the error is a *driver.Refusal. known is false if the task has no runner.
func (rs *Runners) NetworkApplied(id model.TaskID, hasChange func(desired.Task) bool,
) (applied, known bool, err error) {
	r := rs.get(id)
	if r == nil {
		return false, false, nil
	}
	applied, err = r.networkApplied(hasChange)
	return applied, true, err
}

// Wanted returns the desired state of a task that its runner has received last.
func (rs *Runners) Wanted(id model.TaskID) desired.Task {
	r := rs.get(id)
	if r == nil {
		return desired.Task{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.want
}
