package state

import (
	"math"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The leader makes a plan on one state, and it is applied to a later one. So an entry of a plan applies only if each
// command changes the state, as it did in the draft, and nobody else has changed an object that it writes. Otherwise the
// entry changes nothing. The design note of package planner has the reasons.

// PlanBasis names the changes that a plan has taken into account.
type PlanBasis struct {
	Revision uint64          // of the State on which the plan was made
	Own      []RevisionRange // the revisions that its earlier entries have made
}

// RevisionRange has the revisions from First to Last, inclusive.
type RevisionRange struct{ First, Last uint64 }

// With returns the basis that also has the revisions of an entry of the plan, which has applied with these results.
func (p PlanBasis) With(results []Result) PlanBasis {
	made := RevisionRange{results[0].Revision, results[len(results)-1].Revision}
	earlier := p.Own
	if last := len(earlier) - 1; last >= 0 && earlier[last].Last+1 == made.First {
		made.First = earlier[last].First
		earlier = earlier[:last]
	}
	p.Own = append(slices.Clip(earlier), made)
	return p
}

func (p *PlanBasis) includes(revision uint64) bool {
	has := func(r RevisionRange) bool { return r.First <= revision && revision <= r.Last }
	return revision <= p.Revision || slices.ContainsFunc(p.Own, has)
}

func (p *PlanBasis) toProto() *pb.PlanBasis {
	if p == nil {
		return nil
	}
	m := &pb.PlanBasis{Revision: p.Revision}
	for _, r := range p.Own {
		m.Own = append(m.Own, &pb.RevisionRange{First: r.First, Last: r.Last})
	}
	return m
}

func planBasisFromProto(m *pb.PlanBasis) *PlanBasis {
	if m == nil {
		return nil
	}
	p := &PlanBasis{Revision: m.GetRevision()}
	for _, r := range m.GetOwn() {
		p.Own = append(p.Own, RevisionRange{r.GetFirst(), r.GetLast()})
	}
	return p
}

// applyPlan applies all commands of a plan's entry, or none. In the latter case no result has Changed, and that of the
// first command with a conflict has the reason.
func (es *Entries) applyPlan(cmds []Command, basis *PlanBasis) []Result {
	// A tx has no rollback. So the work so far becomes a State, and the plan gets a tx that can be dropped.
	outer := es.x
	before := outer.commit()
	resume := func() *tx {
		x := newTx(before, outer.m)
		x.changes, x.expectedChanges = outer.changes, outer.expectedChanges // those of a clock step
		return x
	}
	x := resume()
	thisEntry := RevisionRange{before.revision + 1, math.MaxUint64}
	x.plan = &PlanBasis{Revision: basis.Revision, Own: append(slices.Clip(basis.Own), thisEntry)}
	results := make([]Result, len(cmds))
	for i, c := range cmds {
		earlierChanges := len(x.changes)
		results[i] = x.do(c)
		if conflict := x.plan.conflict(c, results[i], x.changes[earlierChanges:]); conflict != nil {
			for j := range results {
				results[j] = Result{Revision: before.revision}
			}
			results[i].Err = conflict
			es.x = resume()
			return results
		}
	}
	x.plan = nil
	es.x = x
	return results
}

// conflict returns the reason why a command with this result and these changes refuses its entry, or nil.
func (p *PlanBasis) conflict(c Command, r Result, changes []Change) *Rejection {
	switch {
	case r.Err != nil:
		return r.Err
	case !r.Changed:
		return reject(FailedPrecondition, "the planned change was made meanwhile, or is no longer needed")
	}
	for _, change := range changes {
		if !p.includes(lastRivalChange(c, change.Before)) {
			kind, _, name := describe(change.Before)
			return reject(FailedPrecondition, "%s %s was changed meanwhile", kind, name)
		}
	}
	return nil
}

// lastRivalChange returns the revision of the last change of an object that a planned command must have seen before it
// writes the object. It returns 0 if there is none.
//
// The steady reports of nodes do not count, or they would refuse most plans of a busy cluster. They write other fields
// than a plan does, so the result is the same as if they had arrived just after it.
func lastRivalChange(c Command, o Object) uint64 {
	switch o := o.(type) {
	case nil: // the command creates it
		return 0
	case model.Task:
		// Only a stop counts, whose revision is in Balanced. Commands that depend on the status check it themselves.
		if o.Desired > model.DesireRunning && !o.Status.State.Terminal() {
			return o.Balanced
		}
		return 0
	case model.Node:
		if _, onlyAddresses := c.(AllocateNodeIngress); onlyAddresses { // no one but the allocator writes those
			return 0
		}
	}
	return metaOf(o).Updated // an acknowledgement leaves it alone
}

// isPlansOwnWrite reports whether the plan that is being applied has made the last change of an object. A command then
// has the draft's time for that change, which differs from the time of the entry.
func (x *tx) isPlansOwnWrite(m model.Meta) bool {
	return x.plan != nil && m.Updated > x.plan.Revision && x.plan.includes(m.Updated)
}

// isDraftRevision reports whether a revision in a planned command was made by the plan's draft. It then says nothing
// about this State, in which other entries may have taken that number.
func (x *tx) isDraftRevision(revision uint64) bool {
	return x.plan != nil && revision > x.plan.Revision
}
