package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// Diff compares the node's kernel with the desired state, without changes. Objects that are just being created count as
// missing.
func (a *Agent) Diff(ctx context.Context) (swarmnet.NodeDiff, error) {
	d := comparison{NodeDiff: swarmnet.NodeDiff{Repaired: a.drifts.count()}}
	r, ok := a.assigned()
	own, _ := a.own()
	switch {
	case !ok:
		d.Unknown = append(d.Unknown, "what this node should have: no manager has told it yet")
		return d.NodeDiff, nil
	case a.idle(own):
		return d.NodeDiff, nil
	case !r.Live:
		d.Unknown = append(d.Unknown, "what the managers want now: none has answered since the daemon started, and nothing is removed before")
	}
	d.part(ctx, swarmnet.PartNetworks, a.fabric.Diff)
	d.part(ctx, swarmnet.PartPorts, a.mesh.Diff)
	d.part(ctx, swarmnet.PartFirewall, a.firewall.Diff)
	if a.floater != nil {
		d.part(ctx, swarmnet.PartFloating, a.floater.Diff)
	}
	a.diffSandboxes(ctx, &d, r.Live)
	for _, f := range a.Failures() {
		if f.Part != swarmnet.PartGossip && !f.OfPaths() && !f.OfHost() { // they are no matter of the kernel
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
func (a *Agent) diffSandboxes(ctx context.Context, d *comparison, live bool) {
	names, err := a.parts.sandboxes.List()
	if err != nil {
		d.unknown("the sandboxes", err)
	}
	there := map[swarmnet.TaskID]bool{}
	for _, n := range names {
		there[swarmnet.TaskID(n)] = true
	}
	for _, n := range a.runners.Networks() {
		delete(there, n.Task)
		switch {
		case n.Loop != nil:
			d.part(ctx, n.Part, n.Loop.Diff)
		case n.Due:
			d.Unknown = append(d.Unknown, n.Part+": it is about to be made")
		}
	}
	for _, n := range names {
		if there[swarmnet.TaskID(n)] && live {
			d.Differences = append(d.Differences, swarmnet.Difference{Part: swarmnet.PartSandbox(swarmnet.ShortID(n)), Surplus: true, Object: "netns " + a.parts.sandboxes.Path(n)})
		}
	}
}

// comparison collects differences.
type comparison struct{ swarmnet.NodeDiff }

func (c *comparison) unknown(part string, why error) {
	c.Unknown = append(c.Unknown, fmt.Sprintf("%s: %v", part, why))
}

// part adds the changes that a pass over one part would make.
func (c *comparison) part(ctx context.Context, part string, diff func(context.Context) (lines []string, ok bool, err error)) {
	lines, ok, err := diff(ctx)
	switch {
	case err != nil:
		c.unknown(part, err)
	case !ok:
		c.unknown(part, errNotPlanned)
	}
	for _, l := range lines {
		object, surplus := strings.CutPrefix(l, "- ")
		c.Differences = append(c.Differences, swarmnet.Difference{Part: part, Surplus: surplus, Object: strings.TrimPrefix(object, "+ ")})
	}
}

var errNotPlanned = errors.New("what should be there is not computed yet")
