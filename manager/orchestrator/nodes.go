package orchestrator

import (
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// reconnectTime is the time that a new leader gives to nodes without a session, however long they have had none. There
// may have been no leader to open a session with. An agent tries again after at most 5 s.
const reconnectTime = 10 * time.Second

// isAbsentFor reports whether a node has had no session for d, and could have opened one since the start of the
// leader's term.
func (p *planner) isAbsentFor(n model.Node, d time.Duration) bool {
	return p.hasPassed(p.absenceDeadline(&n, d))
}

// absenceDeadline returns the time from which isAbsentFor holds.
func (p *planner) absenceDeadline(n *model.Node, d time.Duration) time.Time {
	end := n.Status.Since.Add(d)
	if reconnectEnd := p.leaderSince.Add(min(d, reconnectTime)); reconnectEnd.After(end) {
		end = reconnectEnd
	}
	return end
}

// planNodes marks nodes as down that were absent for too long. It also closes sessions whose manager is gone.
func (p *planner) planNodes() {
	var timedOut, unannounced, withoutManager []*model.Node
	notDown := 0
	for n := range p.view.Nodes() {
		switch n.Status.State {
		case model.NodeDisconnected:
			notDown++
			if n.Status.Stopping == model.StopsNothing { // it has not announced a stop of its daemon or host
				unannounced = append(unannounced, n)
			}
			// Status.Awaited is the time at which an extended timeout ends (extendTimeouts), or zero.
			if p.isAbsentFor(*n, p.clusterSpec.DownAfter+n.Description.ConnectGrace()) && p.hasPassed(n.Status.Awaited) {
				timedOut = append(timedOut, n)
			}
		case model.NodeReady:
			notDown++
			// Status.Manager is the manager that has the node's session.
			if n.Status.Manager != "" && n.Status.Manager != n.ID && p.isManagerGone(n) {
				withoutManager = append(withoutManager, n)
			}
		case model.NodeDown:
			if state.AwaitsVolumeList(n) && p.hasPassed(n.Status.Awaited) { // an empty list ends the wait, and changes no record
				p.draft.Do(state.ReportVolumes{Node: n.ID, Epoch: n.Epoch, Complete: true})
			}
		}
	}
	// If most nodes disconnect at once without notice, the fault is more likely near the managers.
	isMassLoss := 2*len(unannounced) > notDown && len(unannounced) > 1
	if len(timedOut) > 0 && isMassLoss && p.extendTimeouts(unannounced) { // the next plan does the rest
		return
	}
	for _, n := range timedOut {
		p.draft.Do(state.MarkNodeDown{Node: n.ID, Since: n.Status.Since})
	}
	for _, n := range withoutManager {
		p.draft.Do(state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
	}
}

// extendTimeouts postpones the time at which some disconnected nodes are marked as down, but only once for each. It
// reports whether it has done so for any.
func (p *planner) extendTimeouts(nodes []*model.Node) (changed bool) {
	for _, n := range nodes {
		if n.Status.Awaited.IsZero() {
			changed = p.draft.Do(state.AwaitNode{Node: n.ID}).Changed || changed
		}
	}
	return changed
}

// isManagerGone reports whether the manager with a node's session is down, or would be if its timeout had not been
// extended.
func (p *planner) isManagerGone(n *model.Node) bool {
	m := p.view.Node(n.Status.Manager)
	switch {
	case m == nil:
		return true
	case n.Meta.Updated > m.Meta.Updated: // both are revisions
		// The session is newer than the manager's status. A restarted manager accepts sessions before its own node has one.
		return false
	}
	extended := m.Status.State == model.NodeDisconnected && !m.Status.Awaited.IsZero()
	return m.Status.State == model.NodeDown || (extended && p.isAbsentFor(*m, p.clusterSpec.DownAfter))
}
