package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Outcome is the meaning of a change for users. Intermediate steps and bookkeeping have none. Outcomes are not
// replicated, so their words may change.
type Outcome struct {
	Summary string // empty if the action and the changed settings say it all
	Topic   string // shared by similar events, such as the failures of one service
	Failure bool
	// These fields are set for tasks. Node is a name.
	Node     string
	ExitCode int
	Cause    model.CauseCode
}

// Event returns the description of a change, with its outcome. The change must come from the entry that was applied
// last.
func (es *Entries) Event(c Change) Event {
	e := c.Event()
	o, notable := es.x.s.outcome(c)
	if _, changedSettings := e.Request(); notable || changedSettings != nil || o.Summary != "" {
		e.Outcome = new(o)
		e.Outcome.Summary = shorten(o.Summary)
		e.Outcome.Topic = cmp.Or(o.Topic, fmt.Sprint(e.ID, " ", e.Actor, " ", o.Failure))
	}
	return e
}

// outcome describes a change. notable is set if the change matters even without a summary.
func (s *State) outcome(c Change) (o Outcome, notable bool) {
	switch v := c.object().(type) {
	case model.Endpoint:
		return o, false
	case model.Task:
		if before, _ := c.Before.(model.Task); before.Status.State != v.Status.State {
			o = s.taskOutcome(v)
		}
		return o, false
	case model.Slot:
		before, _ := c.Before.(model.Slot)
		return Outcome{Summary: s.slotSummary(before, v)}, false
	case model.VolumeCopy:
		before, _ := c.Before.(model.VolumeCopy)
		return s.volumeOutcome(before, v), false
	}
	if c.Before == nil || c.After == nil {
		return o, true // an object was created or removed
	}
	switch v := c.After.(type) {
	case model.Node:
		o = nodeOutcome(c.Before.(model.Node), v)
	case model.Service:
		o = updateOutcome(c.Before.(model.Service).Update, v.Update)
	case model.FloatingAddress:
		o = holderOutcome(c.Before.(model.FloatingAddress), v)
	}
	return o, c.Origin != Origin{} // only a user's change has an origin
}

func (s *State) nameOfNode(id model.NodeID) string {
	if n := s.Shared().Node(id); n != nil {
		return n.Name()
	}
	return model.ShortID(id)
}

var taskVerbs = map[model.TaskState]string{
	model.TaskRunning: "started", model.TaskComplete: "completed", model.TaskShutdown: "stopped",
	model.TaskFailed: "failed", model.TaskRejected: "could not start", model.TaskOrphaned: "lost",
}

// taskOutcome describes a task that has just reached its state.
func (s *State) taskOutcome(t model.Task) Outcome {
	st, verb := t.Status, taskVerbs[t.Status.State]
	if verb == "" || t.Node == "" {
		return Outcome{}
	}
	o := Outcome{Topic: t.ServiceName + " " + verb, Node: s.nameOfNode(t.Node)}
	o.Summary = verb + " on " + o.Node
	if !st.State.Terminal() {
		return o
	}
	o.Failure = st.State >= model.TaskFailed // failed, rejected or orphaned
	o.ExitCode = st.ExitCode
	o.Cause = st.Why().Code
	why, exit := st.Err, ""
	if o.Failure || o.Cause == model.CauseFenced {
		why = cmp.Or(why, st.Message)
	}
	if st.State == model.TaskFailed && st.ExitCode > 0 {
		o.Cause = cmp.Or(o.Cause, model.CauseExited)
		exit = fmt.Sprint("exit status ", st.ExitCode)
	}
	if strings.HasSuffix(why, exit) { // do not say it twice
		exit = ""
	}
	if reasons := slices.DeleteFunc([]string{exit, why, t.StopReason, t.Note}, isEmpty); len(reasons) > 0 {
		o.Summary += ": " + strings.Join(reasons, "; ")
	}
	return o
}

func isEmpty(s string) bool { return s == "" }

func (s *State) slotSummary(before, after model.Slot) string {
	switch {
	case after.Released && !before.Released && before.Node != "":
		return s.slotName(after) + " released from " + s.nameOfNode(before.Node)
	case after.Released && !before.Released:
		return s.slotName(after) + " released"
	case before.Node != after.Node && before.Node != "" && after.Node != "":
		return s.slotName(after) + " reassigned " + s.describeMove(before.Node, after.Node)
	}
	return ""
}

func (s *State) describeMove(from, to model.NodeID) string {
	return "from " + s.nameOfNode(from) + " to " + s.nameOfNode(to)
}

// volumeOutcome describes the change of a copy, which is a volume on one node. A move or a replacement is described
// only for the copy that is left behind, so that it is reported once.
func (s *State) volumeOutcome(before, after model.VolumeCopy) (o Outcome) {
	becameOutdated := after.Outdated && !before.Outdated
	target, _ := s.Volume(after.Name, before.MovesTo)
	// Move is the number of an attempt to move the copy. It becomes the Generation of the target when that has arrived.
	switch {
	case after.MovesTo != "" && after.Move != before.Move:
		o.Summary = "moving " + s.describeMove(after.Node, after.MovesTo)
	case becameOutdated && target.Current() && target.Generation >= before.Move:
		o.Summary = "moved " + s.describeMove(after.Node, before.MovesTo)
	case becameOutdated:
		o.Summary = "outdated on " + s.nameOfNode(after.Node) + ": its services use another copy"
	case before.MovesTo != "" && after.MovesTo == "":
		o.Summary = "not moved " + s.describeMove(after.Node, before.MovesTo) + ": the move failed or was cancelled"
	case after.Lost() && !before.Lost():
		o = Outcome{Summary: "missing on " + s.nameOfNode(after.Node), Failure: true}
	}
	return o
}

func nodeOutcome(before, after model.Node) (o Outcome) {
	var parts []string
	if st := after.Status; st.State != before.Status.State {
		parts = append(parts, strings.TrimSuffix(st.State.String()+": "+st.Message, ": "))
		o.Failure = st.State == model.NodeDown
	}
	if after.Status.Stopping == model.StopsHost && before.Status.Stopping != model.StopsHost {
		parts = append(parts, "shutting down")
	}
	if after.Epoch != before.Epoch && before.Epoch != 0 {
		parts = append(parts, "restarted")
		// A restart empties Failures until the node reports again. Ignore the old ones, so that they are not shown as
		// cleared.
		before.Failures = nil
	}
	if was, is := before.Description.Version, after.Description.Version; was != is && was != "" {
		parts = append(parts, "version "+was+" -> "+is)
	}
	for _, f := range failuresNotIn(after, before) {
		parts = append(parts, "problem with "+f.String())
		o.Failure = true
	}
	for _, f := range failuresNotIn(before, after) {
		parts = append(parts, "problem with "+f.Part+" cleared")
	}
	o.Summary = strings.Join(parts, "; ")
	return o
}

// failuresNotIn returns the failures of n whose parts do not fail in other. A changed reason does not count, because
// reasons contain figures. Nor does a failure to reach only a few nodes, because every node would report the same ones.
func failuresNotIn(n, other model.Node) []model.PartFailure {
	return slices.DeleteFunc(slices.Clone(n.Failures), func(f model.PartFailure) bool {
		samePart := func(g model.PartFailure) bool { return g.Part == f.Part }
		return f.Part == model.PartSomePaths || slices.ContainsFunc(other.Failures, samePart)
	})
}

func updateOutcome(before, after model.UpdateStatus) Outcome {
	plainStart := after.State == model.UpdateRunning && !after.Rebalancing() // the changed settings say more
	if after.State == before.State || plainStart {
		return Outcome{}
	}
	paused := after.State == model.UpdatePaused || after.State == model.UpdateRollbackPaused
	return Outcome{Summary: after.Message, Failure: paused}
}

func holderOutcome(before, after model.FloatingAddress) Outcome {
	oldHolder, _ := before.Holder()
	switch newHolder, held := after.Holder(); {
	case oldHolder.Node == newHolder.Node:
		return Outcome{}
	case held:
		return Outcome{Summary: "taken by " + newHolder.NodeName}
	}
	return Outcome{Summary: "given up by " + oldHolder.NodeName}
}
