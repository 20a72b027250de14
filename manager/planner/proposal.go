package planner

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// EntryCommands is the usual limit for the commands in one log entry. Other changes can be committed between two
// entries, and nodes begin their work while the rest of a large plan is still being committed.
const EntryCommands = 100

// Proposal cuts a plan into log entries. Its caller proposes the entry that Next returns, and passes the results to
// Record, until Done. After an entry with unknown results, it must drop the Proposal.
type Proposal struct {
	rest    []state.Command
	joined  []bool // for each command in rest: see Draft.Joined
	basis   state.PlanBasis
	level   uint32
	refused bool
}

// Proposal begins to propose the plan.
func (r Result) Proposal() *Proposal {
	return &Proposal{rest: r.Commands, joined: r.joined, basis: state.PlanBasis{Revision: r.revision}, level: r.level}
}

// StepsBefore returns the plan without the step that has the command at an index, and without all later ones.
func (r Result) StepsBefore(index int) Result {
	for r.joined[index] {
		index--
	}
	r.Commands, r.joined = r.Commands[:index], r.joined[:index]
	r.Next, r.Complete = time.Time{}, false
	return r
}

// Done reports whether all entries have applied, or one was refused.
func (p *Proposal) Done() bool { return p.refused || len(p.rest) == 0 }

// Refused reports whether an entry was refused. The rest of the plan is then void.
func (p *Proposal) Refused() bool { return p.refused }

// Next returns the next entry, with only its Commands and Plan. It ends between two steps of the plan. It has at most
// limit commands, unless its first step has more.
func (p *Proposal) Next(limit int) state.Batch {
	end := min(limit, len(p.rest))
	insideStep := func() bool { return end < len(p.rest) && p.joined[end] }
	for end > 1 && insideStep() {
		end--
	}
	for insideStep() {
		end++
	}
	if p.level < model.PlanLevel {
		return state.Batch{Commands: upToAbsences(p.rest[:end])}
	}
	return state.Batch{Commands: p.rest[:end], Plan: new(p.basis)}
}

// Record takes the results of the entry that was proposed last. That may have had only the first commands of Next.
func (p *Proposal) Record(results []state.Result) {
	p.refused = slices.ContainsFunc(results, func(r state.Result) bool { return !r.Changed })
	if !p.refused {
		p.basis = p.basis.With(results)
		p.rest, p.joined = p.rest[len(results):], p.joined[len(results):]
	}
}

// upToAbsences shortens an entry for managers that apply its commands one by one. It ends with the first run of
// commands that fail if a node comes back, because the commands after them do not wait for that node.
func upToAbsences(cmds []state.Command) []state.Command {
	for i := 1; i < len(cmds); i++ {
		if needsAbsence(cmds[i-1]) && !needsAbsence(cmds[i]) {
			return cmds[:i]
		}
	}
	return cmds
}

func needsAbsence(c state.Command) bool {
	switch c.(type) {
	case state.MarkNodeDown, state.GiveUpTask:
		return true
	}
	return false
}
