package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/reconcile"
	"github.com/swarmnet/swarmnet/model"
)

// Status is the status of an agent.
type Status struct {
	Manager  string // address of the manager with the current session; empty: there is none
	Revision uint64 // revision of the assignments
	Live     bool   // the assignments are from a manager, and not from disk
	Epoch    uint64 // counts the starts of the node's agent; 0 until a manager has answered
	// Overlay and Mesh are the status of the node's networks and published ports.
	Overlay, Mesh reconcile.Status
	Workloads     []executor.Status // ordered by id
}

// Status returns the current status of the agent.
func (a *Agent) Status() Status {
	r := a.session.Read()
	s := Status{
		Manager: r.Manager, Revision: r.Set.Revision, Live: r.Live, Epoch: r.Epoch,
		Overlay: a.fabricLoop.Status(), Mesh: a.meshLoop.Status(),
	}
	for _, id := range a.parts.executor.List() {
		s.Workloads = append(s.Workloads, a.parts.executor.Status(id))
	}
	return s
}

// Logs passes the output of a task or sandbox of this node to sink.
func (a *Agent) Logs(ctx context.Context, id model.TaskID, q executor.LogQuery, sink func(executor.Line) error) error {
	_, assigned := a.Assigned().Tasks[id] // it may have only a log from before the boot
	_, ended := a.taskLog.Get(id)
	if !assigned && !ended && !a.logs.isLocalSandbox(id) && !slices.Contains(a.parts.executor.List(), id) {
		return fmt.Errorf("no container or task %q with any output on this node: `swarmnet ps -a` lists them", id)
	}
	err := a.parts.executor.Logs(ctx, id, q, sink)
	if errors.Is(err, executor.ErrUnknownTask) { // it has no output
		return nil
	}
	return err
}

// Follow gives the agent additional managers (HOST:PORT) to try, besides those that it knows.
func (a *Agent) Follow(managers []string) { a.session.Follow(managers) }
