// Package planner runs the planners repeatedly on one draft of the state until none has further commands. A single log
// entry can thus take a new service up to placed tasks. The package is pure: its result depends only on its arguments.
// DESIGN.md says how a plan gets into the log.
package planner

import (
	"time"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/scheduler"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// These constants bound one plan. Remaining work is planned from the next state.
const (
	rounds   = 16   // passes over one state
	commands = 4096 // see maxCommands and Draft.Bound
)

// Result contains the commands to propose now.
type Result struct {
	Commands []state.Command
	Next     time.Time // when to plan again even if the state does not change; zero if this is not necessary
	// Complete is false if the plan has reached its bounds. Plan again at once.
	Complete bool

	// These are for Proposal.
	joined   []bool // see Draft.Joined
	revision uint64 // of the state on which the plan was made
	level    uint32 // of that state
}

// Run plans from a state. The same arguments always give the same result. leaderSince is the start of the leader's
// term. Before that, nodes may have had no manager to open a session with, so they get some time for it from then on.
// If leaderSince is zero, only the length of an absence counts.
func Run(s *state.State, now, leaderSince time.Time) Result {
	return run(agenda.Everything(state.NewDraft(s, now)), leaderSince)
}

// Follower plans like Run, but looks only at what the changes since its last plan concern, and at what has a timer that
// is due. It is only a cache: the result does not depend on the states that it has seen, nor on what became of its
// commands. The zero value is ready for use. It is not safe for concurrent use.
type Follower struct{ agenda agenda.Agenda }

// Run returns what the function Run returns.
func (f *Follower) Run(s *state.State, now, leaderSince time.Time) Result {
	f.agenda.Begin(s, now, leaderSince)
	return run(&f.agenda, leaderSince)
}

func run(a *agenda.Agenda, leaderSince time.Time) Result {
	d := a.Draft()
	r := Result{revision: d.View().Revision(), level: d.View().Level()}
	d.Bound(maxCommands(d.View()), maxTasks(d.View()))
	for range rounds {
		before := len(d.Commands())
		next := orchestrator.Follow(a, leaderSince)
		if !d.Full() {
			next = agenda.Earlier(next, allocator.Follow(a))
		}
		if d.Full() {
			break
		}
		scheduler.Follow(a)
		endRootRotation(d)
		a.Once(agenda.PruneSecrets, func(w *agenda.Wait) {
			w.On(agenda.Secrets, agenda.SecretUsers)
			d.Do(state.PruneSecrets{}) // it finds nothing below the feature level of secrets
		})
		if d.Full() {
			break
		}
		if len(d.Commands()) == before {
			r.Next, r.Complete = next, true
			break
		}
	}
	r.Commands, r.joined = d.Commands(), d.Joined()
	return r
}

// maxCommands returns the bound of one plan. Each plan reads all tasks of the services that it changes. So the bound
// grows with a large cluster, or else the cost of scaling a service would grow with the square of its replicas.
func maxCommands(v *state.State) int { return max(commands, v.TaskCount()/4) }

// maxTasks is limits.MaxTasks for one plan. It reads the nodes only if the plan could reach the limit without them.
func maxTasks(v *state.State) int {
	cluster, _ := v.Cluster()
	least := limits.MaxTasks(cluster, func(func(*model.Node) bool) {})
	if v.TaskCount()+2*maxCommands(v) < least {
		return least
	}
	return limits.MaxTasks(cluster, v.Shared().Nodes())
}

// Plan returns the commands to propose now.
func Plan(s *state.State, now time.Time) []state.Command { return Run(s, now, time.Time{}).Commands }
