package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Run plans on a draft. It returns the time at which it must run again even if the state does not change, or zero.
// leaderSince is the start of the leader's term, which gives nodes without a session some time to open one.
func Run(d *state.Draft, leaderSince time.Time) time.Time {
	cluster, ok := d.View().Cluster()
	if !ok {
		return time.Time{}
	}
	p := &planner{d: d, now: d.Now(), leaderSince: leaderSince, clusterSpec: cluster.Spec}
	p.nodes()
	p.removeRejoined()
	var ids []swarmnet.ServiceID
	for v := range d.View().Services() {
		ids = append(ids, v.ID)
	}
	for _, id := range ids {
		if !d.Full() {
			p.service(id)
		}
	}
	return p.due
}

type planner struct {
	d           *state.Draft
	now         time.Time
	leaderSince time.Time
	clusterSpec swarmnet.ClusterSpec
	due         time.Time
	// applied caches the result of acknowledged.
	applied *uint64
}

// reached reports whether t has passed. If not, Run will be called again at t.
func (p *planner) reached(t time.Time) bool {
	if !t.After(p.now) {
		return true
	}
	if p.due.IsZero() || t.Before(p.due) {
		p.due = t
	}
	return false
}
