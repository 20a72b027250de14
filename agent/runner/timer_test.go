package runner

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/model"
)

// podWithoutFiles is a node on which a task and its sidecar run, and whose daemon can open no more files.
type podWithoutFiles struct {
	executor.Executor
	Node

	sidecarEnded atomic.Bool
	socketTries  atomic.Int32
	stops        atomic.Int32
}

func (p *podWithoutFiles) Status(id model.TaskID) executor.Status {
	if id == "sidecar" && p.sidecarEnded.Load() {
		return executor.Status{ID: id, Phase: executor.Ended}
	}
	return executor.Status{ID: id, Phase: executor.Running}
}

func (p *podWithoutFiles) Sockets(model.TaskID) (*executor.Sockets, error) {
	p.socketTries.Add(1)
	return nil, syscall.EMFILE
}

func (p *podWithoutFiles) Stop(model.TaskID, string, time.Duration) error {
	p.stops.Add(1)
	return nil
}

func (*podWithoutFiles) Report(desired.Task, model.TaskStatus) error { return nil }
func (*podWithoutFiles) Acknowledge()                                {}

// startPod returns a function that assigns the sidecar's owner, and waits until its runner is idle.
func startPod(t *testing.T) (*podWithoutFiles, func(model.DesiredState)) {
	pod := &podWithoutFiles{}
	runners := New(Config{Executor: pod, Node: pod, Logger: slog.New(slog.DiscardHandler)})
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	return pod, func(state model.DesiredState) {
		owner := desired.Task{Task: model.Task{ID: "owner", Service: "vpn", Desired: state}}
		owner.Status.State = model.TaskRunning
		owner.Stack.Sidecars = []model.TaskID{"sidecar"}
		runners.Assign(t.Context(), &wg, Assignment{Task: owner}, false)
		synctest.Wait()
	}
}

// The runner waits for two things: the resolver's sockets, and then the end of a sidecar.
func TestAShortWaitIsNotDelayedByALongerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod, assign := startPod(t)
		assign(model.DesireRunning)
		assign(model.DesireShutdown)
		if pod.socketTries.Load() == 0 || pod.stops.Load() != 0 {
			t.Fatal("the runner does not wait for both")
		}
		pod.sidecarEnded.Store(true)
		time.Sleep(sidecarInterval)
		synctest.Wait()
		if pod.stops.Load() != 1 {
			t.Errorf("%v after its sidecar has ended, the task has had %d stops", sidecarInterval, pod.stops.Load())
		}
	})
}

func TestAnEarlyStepReplacesTheWakeUpOfTheLastOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod, assign := startPod(t)
		assign(model.DesireRunning)
		time.Sleep(resolverRetry / 2)
		assign(model.DesireDraining)
		before := pod.socketTries.Load()
		time.Sleep(3*resolverRetry + 3*resolverRetry/4)
		synctest.Wait()
		if steps := pod.socketTries.Load() - before; steps != 3 {
			t.Errorf("the runner has made %d steps, want one per retry", steps)
		}
	})
}
