package runner

import (
	"context"
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// Neither an error nor a long wait tells whether a task or its node is at fault. A test of the node does.
//
// The functions here act on a step in two ways. They replace its decision, a task.Output. Or they put an error into the
// task.Input before task.Decide reads it, which then rejects the task.

const (
	// runtimeTestDelay is the time for which a task waits for the container runtime before the runtime is tested.
	runtimeTestDelay = 3 * time.Second
	// runtimeTestMaxAge is the time for which waiting tasks share the result of a test.
	runtimeTestMaxAge = 5 * time.Second
	// runtimeRestartTimeout is the time for which a task that could run elsewhere waits for containerd to come back.
	runtimeRestartTimeout = 10 * time.Second
)

// nodeTest looks for a fault of the node. It has its own goroutine, because a blocked runner would keep the node from
// acknowledging revisions to the managers.
type nodeTest struct {
	cancel context.CancelFunc
	done   chan struct{}
	fault  error
}

// nodeTests are the tests that a task has caused. Each is nil until it is needed.
type nodeTests struct {
	rejection    *nodeTest // finds out whether the node is to blame for a rejection
	runtime      *nodeTest // tests the container runtime while the task waits for it
	runtimeFault error     // the runtime's fault for which the task was rejected
}

// startNodeTest runs test in the background, and wakes the runner when it has a result.
func (r *runner) startNodeTest(ctx context.Context, test func(context.Context) error) *nodeTest {
	ctx, cancel := context.WithCancel(ctx)
	t := &nodeTest{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer cancel()
		t.fault = test(ctx)
		if ctx.Err() == nil {
			close(t.done)
			r.wakeUp()
		}
	}()
	return t
}

func (t *nodeTest) isFinished() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// explainRejection holds back an unexplained rejection until the node is tested, and blames the node if it is faulty.
// out is the decision so far, and the result replaces it.
func (r *runner) explainRejection(ctx context.Context, want desired.Task, out task.Output) task.Output {
	newlyRejected := out.Status.State == model.TaskRejected && !want.Status.State.Terminal()
	if !newlyRejected || !blame.Unexplained(out.Status.Cause) || want.Standalone() || r.cfg.Host == nil {
		return out
	}
	if r.nodeTests.rejection == nil {
		r.nodeTests.rejection = r.startNodeTest(ctx, func(ctx context.Context) error {
			if want.Spec.Container != nil {
				const maxAge = 0 // an earlier result may be from before the fault
				if err := r.cfg.Host.TestRuntime(ctx, maxAge); err != nil {
					return err
				}
			}
			return r.cfg.Host.TestDisks()
		})
	}
	if !r.nodeTests.rejection.isFinished() {
		// Take no action, and keep the sandbox.
		state := max(r.reported.State, model.TaskPreparing)
		return task.Output{Status: model.TaskStatus{State: state, Message: "testing its node"}, Sandbox: true}
	}
	if fault := r.nodeTests.rejection.fault; fault != nil {
		out.Status.Message = "cannot be started"
		out.Status.Cause = model.CauseOf(blame.Runtime(fault))
	}
	return out
}

// leaveFaultyRuntime ends a task that waits for a container runtime that does not work, if another node can take its
// slot. While the task waits, it keeps a test of the runtime running. resumed means that the node restarts the task
// from its disk after a boot, without a manager.
func (r *runner) leaveFaultyRuntime(ctx context.Context, want desired.Task, resumed bool, in *task.Input) {
	workload := in.Workload
	// preparing means that it has no workload yet, and lacks its image or its network.
	preparing := workload.Phase == executor.Absent && (in.Image.Missing || in.NetworkErr != nil)
	// Exiting means that the processes have ended, and the runtime has yet to deliver the exit status.
	waitsForRuntime := preparing || workload.Phase == executor.Starting || workload.Exiting
	switch {
	case r.nodeTests.runtimeFault != nil: // the rejection stands, even if the image arrives
		in.Image = task.Image{Err: r.nodeTests.runtimeFault}
		return
	case !waitsForRuntime || want.Spec.Container == nil || want.Standalone() || r.cfg.Host == nil:
		r.endRuntimeTest()
		return
	case r.nodeTests.runtime == nil:
		began := time.Now()
		if r.starts.slow != nil { // a start continues in the background, which it does only after this timeout
			began = began.Add(-startSlotTimeout)
		}
		r.nodeTests.runtime = r.startNodeTest(ctx, func(ctx context.Context) error {
			return r.awaitRuntimeFault(ctx, began)
		})
	}
	if r.nodeTests.runtime.isFinished() { // it finishes only with a fault
		r.handleRuntimeFault(want, resumed, preparing, in)
	}
}

// handleRuntimeFault decides about a waiting task after the test of the runtime has found a fault. It rejects the task, abandons
// its workload, or lets it wait. preparing means that it has no workload yet.
func (r *runner) handleRuntimeFault(want desired.Task, resumed, preparing bool, in *task.Input) {
	workload, fault := in.Workload, r.nodeTests.runtime.fault
	// A global task, which has no slot, and a pinned one run on no other node. For a resumed task, no manager may be
	// there to replace it.
	mayMove := want.Slot != 0 && !want.Pinned() && !resumed
	mayRestart := want.Spec.Restart.Condition != model.RestartNone
	mayYetWrite := workload.Phase == executor.Starting && want.Spec.HasData() // if containerd wakes up and starts it
	switch {
	case preparing && mayMove:
		// Reject the task, as if its image had failed. CauseRuntime blames the node, and says that nothing has begun.
		r.nodeTests.runtimeFault = model.CauseRuntime.Errorf("%w", fault)
		in.Image = task.Image{Err: r.nodeTests.runtimeFault}
	case preparing, mayYetWrite: // keep waiting
	case workload.Exiting && errors.Is(fault, executor.ErrUnavailable):
		// Keep waiting, because containerd delivers the exit status when it is back.
	case mayMove && mayRestart, want.Desired >= model.DesireShutdown:
		// The managers will replace the task, or want it to stop anyway.
		r.abandon(workload, fault)
	}
}

// awaitRuntimeFault tests the runtime until it has a fault, or ctx ends.
func (r *runner) awaitRuntimeFault(ctx context.Context, began time.Time) error {
	for pause := runtimeTestDelay - time.Since(began); wake.Sleep(ctx, pause); pause = time.Second {
		err := r.cfg.Host.TestRuntime(ctx, runtimeTestMaxAge)
		mayBeRestarting := errors.Is(err, executor.ErrUnavailable) && time.Since(began) < runtimeRestartTimeout
		if err != nil && !mayBeRestarting {
			return err
		}
	}
	return nil
}

func (r *runner) endRuntimeTest() {
	if r.nodeTests.runtime != nil {
		r.nodeTests.runtime.cancel()
		r.nodeTests.runtime = nil
	}
}
