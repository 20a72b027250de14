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
		p.service(id)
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

// reconnectTime is the time that a new leader gives to nodes without a session, however long they have had none. There
// may have been no leader to open a session with. An agent tries again after at most 5 s.
const reconnectTime = 10 * time.Second

// absentFor reports whether a node has had no session for d, and could have opened one since the start of the leader's
// term.
func (p *planner) absentFor(n swarmnet.Node, d time.Duration) bool {
	end := n.Status.Since.Add(d)
	if again := p.leaderSince.Add(min(d, reconnectTime)); again.After(end) {
		end = again
	}
	return p.reached(end)
}

// nodes marks nodes as down that were absent for too long. It also closes sessions whose manager is down.
func (p *planner) nodes() {
	var away, lost []swarmnet.Node
	for n := range p.d.View().Nodes() {
		switch n.Status.State {
		case swarmnet.NodeDisconnected:
			if p.absentFor(n, p.clusterSpec.DownAfter) {
				away = append(away, n)
			}
		case swarmnet.NodeReady:
			m, ok := p.d.View().Node(n.Status.Manager)
			// A restarted manager accepts sessions before its own node has one. Such sessions are newer than the record
			// that its node is down.
			died := !ok || m.Status.State == swarmnet.NodeDown && n.Meta.Updated < m.Meta.Updated
			if n.Status.Manager != "" && n.Status.Manager != n.ID && died {
				lost = append(lost, n)
			}
		}
	}
	for _, n := range away {
		p.d.Do(state.MarkNodeDown{Node: n.ID, Since: n.Status.Since})
	}
	for _, n := range lost {
		p.d.Do(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
	}
}
