package orchestrator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// memberProblems adds a problem for each task whose drain waits for a member, and for the next task of a rollout.
func (c *convergence) memberProblems() {
	if c.view == nil {
		return
	}
	m := membersOf(*c.view, &c.Service, func(time.Time) bool { return true }) // a status has no clock
	if m == nil {
		return
	}
	outages := m.outages()
	explainRollout := updating(&c.Service) && slices.ContainsFunc(outages, outage.unusual)
	for _, t := range c.tasks {
		if !m.healthy(t) {
			continue
		}
		forDrain := t.Owner == "" && state.Empties(c.node(t.Node))
		forRollout := explainRollout && !c.updated(t) && (t.Displaced || differs(&c.Service, t))
		if !forDrain && !forRollout {
			continue
		}
		if awaited := m.awaited(t, outages, forDrain); awaited != nil {
			reason, cause := m.explain(t, awaited)
			c.taskProblem(t, reason, cause, false)
			explainRollout = explainRollout && forDrain
		}
	}
}

func (o outage) unusual() bool { return o.why != isStarting }

// explain says for which members a task waits, and how to go on anyway.
func (m *members) explain(t *swarmnet.Task, awaited []outage) (string, swarmnet.Cause) {
	flag := "--update-parallelism"
	if rollsBack(m.service) {
		flag = "--rollback-parallelism"
	}
	cause := swarmnet.CauseAwaitsMember.Of(m.name(awaited[0]))
	cause.Advice = fmt.Sprintf("to stop it anyway and risk the quorum, run `swarmnet service update -d %s %d %s`",
		flag, len(awaited)+1, m.service.Spec.Name)
	return t.SlotName() + " keeps running while " + m.describe(awaited) + ": " + cause.Advice, cause
}

func (m *members) name(o outage) string { return fmt.Sprint(m.service.Spec.Name, ".", o.slot) }

func (m *members) describe(outages []outage) string {
	const most = 3
	var parts []string
	for _, o := range outages[:min(len(outages), most)] {
		parts = append(parts, m.name(o)+" "+o.why)
	}
	if len(outages) > most {
		parts = append(parts, fmt.Sprintf("%d more are out", len(outages)-most))
	}
	return strings.Join(parts, ", and ")
}

// DrainNotes names the members for which the drain of a node would wait, and the members beside which it would exceed
// the budget of their service.
func DrainNotes(s *state.State, node swarmnet.NodeID, now time.Time) (notes []string) {
	view := s.Shared()
	seen := map[swarmnet.ServiceID]bool{}
	for t := range view.TasksByNode(node) {
		v := view.Service(t.Service)
		if v == nil || t.Owner != "" || seen[v.ID] {
			continue
		}
		m := membersOf(view, v, func(at time.Time) bool { return !at.After(now) })
		if m == nil || !m.healthy(t) {
			continue
		}
		seen[v.ID] = true
		outages := m.outages()
		if awaited := m.awaited(t, outages, true); awaited != nil && s.Level() >= swarmnet.DecisionLevel {
			note, _ := m.explain(t, awaited)
			notes = append(notes, note)
			continue
		}
		beside := m.awaited(t, append(outages, m.aboutToStop()...), false)
		if slices.ContainsFunc(beside, outage.unusual) {
			notes = append(notes, fmt.Sprintf("%s: this drain also stops %s, so %s may lose its quorum",
				m.describe(beside), t.SlotName(), v.Spec.Name))
		}
	}
	slices.Sort(notes)
	return notes
}

// aboutToStop returns the healthy members that an earlier drain is going to stop without a successor.
func (m *members) aboutToStop() (out []outage) {
	for t := range m.view.TasksByService(m.service.ID) {
		if n := m.view.Node(t.Node); m.healthy(t) && t.Spec.Pinned() && state.Empties(n) {
			out = append(out, outage{slot: t.Slot, why: "is about to stop, because node " + n.Name() + " is drained"})
		}
	}
	return out
}
