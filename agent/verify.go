package agent

import (
	"reflect"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/util/fielddiff"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
)

// A node computes and applies only deltas. Some time after one, it verifies its caches against a full computation. So a
// bug in a cache does harm for half a minute, and is reported.

// verifyDelay is the time from a delta to the verification. Further deltas do not postpone it.
const verifyDelay = 30 * time.Second

// computed has the inputs and results of one plan. It is immutable.
type computed struct {
	state *changes.Step
	host  desired.Local
	want  desired.NodeState
	names *records.Records
}

// wrongParts returns the parts of the results that differ from a full computation.
func (c *computed) wrongParts() []string {
	set, view := c.state.Set, c.state.View
	parts := fielddiff.Paths("desired", c.want, desired.Compute(set, view, c.host))
	if c.names != nil { // tests have a resolver without names
		parts = append(parts, c.names.Differences(records.Compute(set, view))...)
	}
	return parts
}

// isDeltaTo reports whether the inputs differ from those of the plan before, which may be nil.
func (c *computed) isDeltaTo(last *computed) bool {
	if last == nil {
		return false
	}
	change, isKnown := c.state.Since(last.state)
	return !isKnown || !change.None() || !reflect.DeepEqual(c.host, last.host)
}

// compute returns the desired state, and updates the resolver's names. isVerified is set if it has verified both. The
// caller then passes the state on, and calls verifyLoops.
func (a *Agent) compute(state *changes.Step, host desired.Local) (want desired.NodeState, isVerified bool) {
	p := &a.planning
	fromCaches := func() *computed {
		return &computed{state, host, p.planner.Compute(state, host), a.parts.resolver.Update(state)}
	}
	c := fromCaches()
	if p.verifyAt.IsZero() && c.isDeltaTo(a.lastComputed.Load()) {
		p.verifyAt = time.Now().Add(verifyDelay)
	}
	isVerified = !p.verifyAt.IsZero() && !time.Now().Before(p.verifyAt) // the periodic plans are frequent enough
	if isVerified {
		p.verifyAt = time.Time{}
		if wrong := c.wrongParts(); len(wrong) > 0 {
			a.wrongCacheRecorder(model.PartDesired, "")(plan.Missing(wrong))
			p.planner = desired.Planner{}
			a.parts.resolver.ForgetNames()
			c = fromCaches()
		}
	}
	a.lastComputed.Store(c)
	return c.want, isVerified
}

// verifyLoops makes each loop that has had a delta verify its own caches.
func (a *Agent) verifyLoops() {
	a.fabricLoop.Verify()
	a.meshLoop.Verify()
	a.runners.VerifyNetworks()
}
