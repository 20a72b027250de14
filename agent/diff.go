package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Diff compares the node's kernel with the desired state, and that with a full computation. It changes nothing. Objects
// that are just being created count as missing.
func (a *Agent) Diff(ctx context.Context) (model.NodeDiff, error) {
	d := diffBuilder{NodeDiff: model.NodeDiff{Repaired: a.drifts.count()}}
	r, ok := a.currentAssignments()
	localState, _ := a.readLocalState()
	switch {
	case !ok:
		d.Unknown = append(d.Unknown, "what this node should have: no manager has told it yet")
		return d.NodeDiff, nil
	case a.isIdle(localState):
		return d.NodeDiff, nil
	case !r.Live:
		d.Unknown = append(d.Unknown, "what the managers want now: none has answered since the daemon started, and nothing is removed before")
	}
	if last := a.lastComputed.Load(); last != nil {
		for _, wrong := range last.wrongParts() {
			d.Differences = append(d.Differences, model.Difference{Part: model.PartDesired, Object: wrong})
		}
	}
	d.addPart(ctx, model.PartNetworks, a.fabricLoop.Diff)
	d.addPart(ctx, model.PartPorts, a.meshLoop.Diff)
	d.addPart(ctx, model.PartFirewall, a.firewallLoop.Diff)
	if a.floatingIPs != nil {
		d.addPart(ctx, model.PartFloating, a.floatingIPs.Diff)
	}
	a.diffSandboxes(ctx, &d, r.Live)
	for _, f := range a.Failures() {
		if f.Part != model.PartGossip && !f.OfPaths() && !f.OfHost() { // these are not about kernel state
			d.Failures = append(d.Failures, f)
		}
	}
	return d.NodeDiff, ctx.Err()
}

// Repaired returns the number of corrected differences since the daemon started. It counts only differences that
// appeared after the desired state had been applied.
func (a *Agent) Repaired() uint64 { return a.drifts.count() }

// diffSandboxes compares each sandbox, ordered by name. If live is set, it also reports sandboxes that are not
// assigned.
func (a *Agent) diffSandboxes(ctx context.Context, d *diffBuilder, live bool) {
	names, err := a.parts.sandboxes.List()
	if err != nil {
		d.addUnknown("the sandboxes", err)
	}
	unassigned := map[model.TaskID]bool{}
	for _, n := range names {
		unassigned[model.TaskID(n)] = true
	}
	for _, n := range a.runners.Networks() { // the namespace of each task
		delete(unassigned, n.Task)
		switch {
		case n.Loop != nil:
			d.addPart(ctx, n.Part, n.Loop.Diff)
		case n.Due: // the task should have one, but its runner has not begun
			d.Unknown = append(d.Unknown, n.Part+": it is about to be made")
		}
	}
	for _, n := range names {
		if unassigned[model.TaskID(n)] && live {
			d.Differences = append(d.Differences, model.Difference{Part: model.PartSandbox(model.ShortID(n)), Surplus: true, Object: "netns " + a.parts.sandboxes.Path(n)})
		}
	}
}

// diffBuilder collects the differences of a Diff.
type diffBuilder struct{ model.NodeDiff }

func (c *diffBuilder) addUnknown(part string, why error) {
	c.Unknown = append(c.Unknown, fmt.Sprintf("%s: %v", part, why))
}

// addPart adds the changes that a pass over one part would make. diff returns them as "+ object" for a missing one, and
// "- object" for a surplus one.
func (c *diffBuilder) addPart(ctx context.Context, part string,
	diff func(context.Context) (lines []string, ok bool, err error)) {
	lines, ok, err := diff(ctx)
	switch {
	case err != nil:
		c.addUnknown(part, err)
	case !ok:
		c.addUnknown(part, errNotPlanned)
	}
	for _, l := range lines {
		object, surplus := strings.CutPrefix(l, "- ")
		c.Differences = append(c.Differences, model.Difference{Part: part, Surplus: surplus, Object: strings.TrimPrefix(object, "+ ")})
	}
}

var errNotPlanned = errors.New("what should be there is not computed yet")
