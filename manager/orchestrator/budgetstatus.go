package orchestrator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// This file tells users that an update or a drain waits because too many members of a quorum, the replicas of a
// clustered program, are out (unavailable). budget.go has the rule: outages that block a stop use up the parallelism.

// addMemberProblems adds a problem for each task whose drain waits for a member, and for the next task of a rollout.
func (c *statusBuilder) addMemberProblems() {
	if c.view == nil { // Status has only tasks and nodes, unlike StatusIn
		return
	}
	// A status has no clock, so the update delay and the monitor period of each task count as passed.
	m := membersOf(*c.view, &c.Service, func(time.Time) bool { return true })
	if m == nil { // the replicas are no quorum
		return
	}
	outages := m.outages()
	explainRollout := isUpdating(&c.Service) && slices.ContainsFunc(outages, outage.isUnusual)
	for _, t := range c.tasks {
		if !m.isHealthy(t) {
			continue
		}
		forDrain := t.Owner == "" && isDrainedOrShuttingDown(c.node(t.Node)) // a sidecar only follows its owner
		// A rollout replaces the tasks that differ from the spec, and those that a rebalance has chosen (Displaced).
		forRollout := explainRollout && !c.isUpdated(t) && (t.Displaced || c.needsNewSpec(t))
		if !forDrain && !forRollout {
			continue
		}
		if blocking := m.blockingOutages(t, outages, forDrain); blocking != nil {
			reason, cause := m.explainWait(t, blocking)
			c.addTaskProblem(t, reason, cause, asWait)
			if !forDrain {
				explainRollout = false // one task is enough to say why the rollout waits
			}
		}
	}
}

// isUnusual reports whether a member is out for another reason than that it is starting.
func (o outage) isUnusual() bool { return o.why != whyStarting }

// explainWait says for which members a task waits, and how to go on anyway.
func (m *members) explainWait(t *model.Task, blocking []outage) (string, model.Cause) {
	flag := "--update-parallelism"
	if isRollingBack(m.service) {
		flag = "--rollback-parallelism"
	}
	cause := model.CauseAwaitsMember.Of(m.slotName(blocking[0]))
	// The advised parallelism leaves room for one more stop beside the outages.
	cause.Advice = fmt.Sprintf("to stop it anyway and risk the quorum, run `swarmnet service update -d %s %d %s`",
		flag, len(blocking)+1, m.service.Spec.Name)
	return t.SlotName() + " keeps running while " + m.describeOutages(blocking) + ": " + cause.Advice, cause
}

func (m *members) slotName(o outage) string { return fmt.Sprint(m.service.Spec.Name, ".", o.slot) }

func (m *members) describeOutages(outages []outage) string {
	const most = 3
	var parts []string
	for _, o := range outages[:min(len(outages), most)] {
		parts = append(parts, m.slotName(o)+" "+o.why)
	}
	if len(outages) > most {
		parts = append(parts, fmt.Sprintf("%d more are out", len(outages)-most))
	}
	return strings.Join(parts, ", and ")
}

// DrainNotes returns the warnings for a user who drains a node. If the drain would wait for members that are out, a
// warning names them. If it would not wait although too many are out, a warning says that the quorum is at risk.
func DrainNotes(s *state.State, node model.NodeID, now time.Time) (notes []string) {
	view := s.Shared()
	seen := map[model.ServiceID]bool{}
	for t := range view.TasksByNode(node) {
		v := view.Service(t.Service)
		if v == nil || t.Owner != "" || seen[v.ID] {
			continue
		}
		m := membersOf(view, v, func(at time.Time) bool { return !at.After(now) })
		if m == nil || !m.isHealthy(t) {
			continue
		}
		seen[v.ID] = true
		outages := m.outages()
		if blocking := m.blockingOutages(t, outages, stopForDrain); blocking != nil {
			note, _ := m.explainWait(t, blocking)
			notes = append(notes, note)
			continue
		}
		// The drain does not wait. But it ignores members whose nodes are down or drained, and those are still missing
		// from the quorum. stopForUpdate counts them, too.
		othersOut := m.blockingOutages(t, append(outages, m.upcomingOutages()...), stopForUpdate)
		if slices.ContainsFunc(othersOut, outage.isUnusual) {
			notes = append(notes, fmt.Sprintf("%s: this drain also stops %s, so %s may lose its quorum",
				m.describeOutages(othersOut), t.SlotName(), v.Spec.Name))
		}
	}
	slices.Sort(notes)
	return notes
}

// upcomingOutages returns an outage for each healthy member that an earlier drain is going to stop for good. Such a
// member is pinned to the node with its data, and so gets no successor elsewhere.
func (m *members) upcomingOutages() (out []outage) {
	for t := range m.view.TasksByService(m.service.ID) {
		if n := m.view.Node(t.Node); m.isHealthy(t) && t.Pinned() && isDrainedOrShuttingDown(n) {
			out = append(out, outage{slot: t.Slot, why: "is about to stop, because node " + n.Name() + " is drained"})
		}
	}
	return out
}
