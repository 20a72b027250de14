package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// reconnectTime is the time that a new leader gives to nodes without a session, however long they have had none. There
// may have been no leader to open a session with. An agent tries again after at most 5 s.
const reconnectTime = 10 * time.Second

// absentFor reports whether a node has had no session for d, and could have opened one since the start of the leader's
// term.
func (p *planner) absentFor(n swarmnet.Node, d time.Duration) bool {
	return p.reached(p.absenceEnd(&n, d))
}

// absenceEnd returns the time from which absentFor holds.
func (p *planner) absenceEnd(n *swarmnet.Node, d time.Duration) time.Time {
	end := n.Status.Since.Add(d)
	if again := p.leaderSince.Add(min(d, reconnectTime)); again.After(end) {
		end = again
	}
	return end
}

// nodes marks nodes as down that were absent for too long. It also closes sessions whose manager is gone.
func (p *planner) nodes() {
	var away, silent, lost []*swarmnet.Node
	up := 0
	for n := range p.view.Nodes() {
		switch n.Status.State {
		case swarmnet.NodeDisconnected:
			up++
			if n.Status.Stopping == swarmnet.StopsNothing {
				silent = append(silent, n)
			}
			if p.absentFor(*n, p.clusterSpec.DownAfter+p.connectGrace(n)) && p.reached(n.Status.Awaited) {
				away = append(away, n)
			}
		case swarmnet.NodeReady:
			up++
			if n.Status.Manager != "" && n.Status.Manager != n.ID && p.managerGone(n) {
				lost = append(lost, n)
			}
		}
	}
	// If most nodes fall silent at once, the fault is more likely near the managers.
	if len(away) > 0 && 2*len(silent) > up && len(silent) > 1 && p.await(silent) {
		return
	}
	for _, n := range away {
		p.d.Do(state.MarkNodeDown{Node: n.ID, Since: n.Status.Since})
	}
	for _, n := range lost {
		p.d.Do(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
	}
}

// await gives nodes more time, but only once. It reports whether any has got it.
func (p *planner) await(nodes []*swarmnet.Node) (changed bool) {
	for _, n := range nodes {
		if n.Status.Awaited.IsZero() && p.d.View().Level() >= swarmnet.SlotLevel {
			changed = p.d.Do(state.AwaitNode{Node: n.ID}).Changed || changed
		}
	}
	return changed
}

// connectGrace returns the additional time that a node on a slow line has for a new session.
func (p *planner) connectGrace(n *swarmnet.Node) time.Duration {
	if p.d.View().Level() < swarmnet.LineLevel { // see State.policyRest
		return 0
	}
	return n.Description.ConnectGrace()
}

// managerGone reports whether the manager with a node's session is down, or would be if it were not awaited.
func (p *planner) managerGone(n *swarmnet.Node) bool {
	m := p.view.Node(n.Status.Manager)
	switch {
	case m == nil:
		return true
	case n.Meta.Updated > m.Meta.Updated: // a restarted manager accepts sessions before its own node has one
		return false
	}
	awaited := m.Status.State == swarmnet.NodeDisconnected && !m.Status.Awaited.IsZero()
	return m.Status.State == swarmnet.NodeDown || awaited && p.absentFor(*m, p.clusterSpec.DownAfter)
}
