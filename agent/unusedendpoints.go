package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// unusedEndpointTimeout is the time after which an unused endpoint of a sandbox is released. That cannot happen at
// once, because a new sandbox gets its endpoints before it exists.
const unusedEndpointTimeout = 30 * time.Second

// unusedEndpoints has the time since which each endpoint has had no sandbox. Only one goroutine may use it.
type unusedEndpoints map[model.EndpointID]time.Time

// dueForRelease returns the endpoints for this node's sandboxes that have been unused for unusedEndpointTimeout.
func (o unusedEndpoints) dueForRelease(set model.AssignmentSet, used func(model.TaskID, model.NetworkID) bool,
	now time.Time) []model.PeerEndpoint {
	unused := map[model.EndpointID]bool{}
	var out []model.PeerEndpoint
	for id, ep := range set.Endpoints {
		t, here := set.Tasks[ep.Task]
		// An endpoint with a service is that of a service's task, even if the set lacks the task. The exception is a
		// standalone container that has joined the service, as its Member.
		ofServiceTask := (here && !t.Standalone()) || (ep.Service != "" && t.Member == "")
		if ofServiceTask || ep.Node != set.Self || used(ep.Task, ep.Network) {
			continue
		}
		unused[id] = true
		if _, known := o[id]; !known {
			o[id] = now
		} else if now.Sub(o[id]) >= unusedEndpointTimeout {
			o[id] = now // if the release fails, do not retry at once
			out = append(out, ep)
		}
	}
	maps.DeleteFunc(o, func(id model.EndpointID, _ time.Time) bool { return !unused[id] })
	return out
}

// releaseUnusedEndpoints releases the endpoints of removed sandboxes, if the managers could not be reached at their
// removal.
func (a *Agent) releaseUnusedEndpoints(ctx context.Context, wg *sync.WaitGroup, set model.AssignmentSet) {
	if !a.inCluster() || a.cfg.Local == nil {
		return
	}
	state := a.cfg.Local.Read()
	used := func(id model.TaskID, n model.NetworkID) bool {
		sb, there := state.Sandboxes[id]
		return there && slices.ContainsFunc(sb.Spec.Networks, func(att model.NetworkAttachment) bool {
			return att.Network == n
		})
	}
	for _, ep := range a.planning.unusedEndpoints.dueForRelease(set, used, time.Now()) {
		wg.Go(func() {
			if err := a.session.Detach(ctx, ep.Task, ep.Network); err != nil && ctx.Err() == nil {
				a.cfg.Logger.Warn("cannot release an unused endpoint, trying again", "sandbox", model.ShortID(ep.Task), "err", err)
			}
		})
	}
}
