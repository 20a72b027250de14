// Package planner runs the planners repeatedly on one draft of the state until none has further commands. A single log
// entry can thus take a new service up to placed tasks. The package is pure: its result depends only on its arguments.
package planner

import (
	"time"

	"github.com/swarmnet/swarmnet/internal/limits"
	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
)

// These constants bound one plan. Remaining work is planned from the next state.
const (
	rounds   = 16   // passes over one state
	commands = 4096 // see Draft.Bound
)

// Result contains the commands to propose now.
type Result struct {
	Commands []state.Command
	Next     time.Time // when to plan again even if the state does not change; zero if this is not necessary
	// Complete is false if the plan has reached its bounds. Plan again at once.
	Complete bool
}

// Run plans from a state. The same arguments always give the same result. leaderSince is the start of the leader's
// term. Before that, nodes may have had no manager to open a session with, so they get some time for it from then on.
// If leaderSince is zero, only the length of an absence counts.
func Run(s *state.State, now, leaderSince time.Time) Result {
	d := state.NewDraft(s, now)
	cluster, _ := s.Cluster()
	d.Bound(commands, limits.MaxTasks(cluster))
	for range rounds {
		before := len(d.Commands())
		next := orchestrator.Run(d, leaderSince)
		if !d.Full() {
			next = earlier(next, allocator.Run(d))
		}
		if d.Full() {
			break
		}
		scheduler.Run(d)
		endRootRotation(d)
		d.Do(state.PruneSecrets{}) // it finds nothing below the feature level of secrets
		if d.Full() {
			break
		}
		if len(d.Commands()) == before {
			return Result{Commands: d.Commands(), Next: next, Complete: true}
		}
	}
	return Result{Commands: d.Commands()}
}

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Plan returns the commands to propose now.
func Plan(s *state.State, now time.Time) []state.Command { return Run(s, now, time.Time{}).Commands }
