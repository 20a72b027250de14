package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// Outcome is the meaning of a change for users. Intermediate steps and bookkeeping have none. It is not replicated, so
// its words may change.
type Outcome struct {
	Summary string // empty if the action and the changed settings say it all
	Topic   string // shared by similar events, such as the failures of one service
	Failure bool
	// These fields are set for tasks. Node is a name.
	Node     string
	ExitCode int
	Cause    swarmnet.CauseCode
}

// Event returns the description of a change of the last entry, with its outcome.
func (es *Entries) Event(c Change) Event {
	e := c.Event()
	o, notable := es.x.s.outcome(c)
	if _, fields := e.Request(); notable || fields != nil || o.Summary != "" {
		e.Outcome = new(o)
		e.Outcome.Summary = shorten(o.Summary)
		e.Outcome.Topic = cmp.Or(o.Topic, fmt.Sprint(e.ID, " ", e.Actor, " ", o.Failure))
	}
	return e
}

// outcome describes a change. notable is set if the change matters even without a summary.
func (s *State) outcome(c Change) (o Outcome, notable bool) {
	switch v := c.object().(type) {
	case swarmnet.Endpoint:
		return o, false
	case swarmnet.Task:
		if before, _ := c.Before.(swarmnet.Task); before.Status.State != v.Status.State {
			o = s.taskOutcome(v)
		}
		return o, false
	case swarmnet.Slot:
		before, _ := c.Before.(swarmnet.Slot)
		return Outcome{Summary: s.slotSummary(before, v)}, false
	case swarmnet.VolumeCopy:
		before, _ := c.Before.(swarmnet.VolumeCopy)
		return s.volumeOutcome(before, v), false
	}
	if c.Before == nil || c.After == nil {
		return o, true
	}
	switch v := c.After.(type) {
	case swarmnet.Node:
		o = nodeOutcome(c.Before.(swarmnet.Node), v)
	case swarmnet.Service:
		o = updateOutcome(c.Before.(swarmnet.Service).Update, v.Update)
	case swarmnet.FloatingAddress:
		o = holderOutcome(c.Before.(swarmnet.FloatingAddress), v)
	}
	return o, c.Origin != Origin{}
}

func (s *State) nameOfNode(id swarmnet.NodeID) string {
	if n := s.Shared().Node(id); n != nil {
		return n.Name()
	}
	return swarmnet.ShortID(id)
}

var taskVerbs = map[swarmnet.TaskState]string{
	swarmnet.TaskRunning: "started", swarmnet.TaskComplete: "completed", swarmnet.TaskShutdown: "stopped",
	swarmnet.TaskFailed: "failed", swarmnet.TaskRejected: "could not start", swarmnet.TaskOrphaned: "lost",
}

// taskOutcome describes a task that has just reached its state.
func (s *State) taskOutcome(t swarmnet.Task) Outcome {
	st, verb := t.Status, taskVerbs[t.Status.State]
	if verb == "" || t.Node == "" {
		return Outcome{}
	}
	o := Outcome{Topic: t.ServiceName + " " + verb, Node: s.nameOfNode(t.Node)}
	o.Summary = verb + " on " + o.Node
	if !st.State.Terminal() {
		return o
	}
	o.Failure = st.State >= swarmnet.TaskFailed
	o.ExitCode = st.ExitCode
	o.Cause = st.Why().Code
	why, exit := st.Err, ""
	if o.Failure || o.Cause == swarmnet.CauseFenced {
		why = cmp.Or(why, st.Message)
	}
	if st.State == swarmnet.TaskFailed && st.ExitCode > 0 {
		o.Cause = cmp.Or(o.Cause, swarmnet.CauseExited)
		exit = fmt.Sprint("exit status ", st.ExitCode)
	}
	if strings.HasSuffix(why, exit) {
		exit = ""
	}
	if reasons := slices.DeleteFunc([]string{exit, why, t.StopReason, t.Note}, isEmpty); len(reasons) > 0 {
		o.Summary += ": " + strings.Join(reasons, "; ")
	}
	return o
}

func isEmpty(s string) bool { return s == "" }

func (s *State) slotSummary(before, now swarmnet.Slot) string {
	switch {
	case now.Released && !before.Released && before.Node != "":
		return s.slotName(now) + " released from " + s.nameOfNode(before.Node)
	case now.Released && !before.Released:
		return s.slotName(now) + " released"
	case before.Node != now.Node && before.Node != "" && now.Node != "":
		return s.slotName(now) + " reassigned " + s.way(before.Node, now.Node)
	}
	return ""
}

func (s *State) way(from, to swarmnet.NodeID) string {
	return "from " + s.nameOfNode(from) + " to " + s.nameOfNode(to)
}

// volumeOutcome describes a move or a release at the copy that is left behind, so that it is told once.
func (s *State) volumeOutcome(before, now swarmnet.VolumeCopy) (o Outcome) {
	left := now.Outdated && !before.Outdated
	target, _ := s.Volume(now.Name, before.MovesTo)
	switch {
	case now.MovesTo != "" && now.Move != before.Move:
		o.Summary = "moving " + s.way(now.Node, now.MovesTo)
	case left && target.Current() && target.Generation >= before.Move:
		o.Summary = "moved " + s.way(now.Node, before.MovesTo)
	case left:
		o.Summary = "outdated on " + s.nameOfNode(now.Node) + ": its services use another copy"
	case before.MovesTo != "" && now.MovesTo == "":
		o.Summary = "not moved " + s.way(now.Node, before.MovesTo) + ": the move failed or was cancelled"
	case now.Lost() && !before.Lost():
		o = Outcome{Summary: "missing on " + s.nameOfNode(now.Node), Failure: true}
	}
	return o
}

func nodeOutcome(before, now swarmnet.Node) (o Outcome) {
	var news []string
	if st := now.Status; st.State != before.Status.State {
		news = append(news, strings.TrimSuffix(st.State.String()+": "+st.Message, ": "))
		o.Failure = st.State == swarmnet.NodeDown
	}
	if now.Status.Stopping == swarmnet.StopsHost && before.Status.Stopping != swarmnet.StopsHost {
		news = append(news, "shutting down")
	}
	if now.Epoch != before.Epoch && before.Epoch != 0 {
		news = append(news, "restarted")
		before.Failures = nil // they are not cleared, but unknown until the node reports again
	}
	if was, is := before.Description.Version, now.Description.Version; was != is && was != "" {
		news = append(news, "version "+was+" -> "+is)
	}
	for _, f := range failuresBeyond(now, before) {
		news = append(news, "problem with "+f.String())
		o.Failure = true
	}
	for _, f := range failuresBeyond(before, now) {
		news = append(news, "problem with "+f.Part+" cleared")
	}
	o.Summary = strings.Join(news, "; ")
	return o
}

// failuresBeyond returns the failures of n whose parts do not fail in other. A new reason is no news, because reasons
// contain figures. Paths to a few nodes do not count, because every node would report the same broken one.
func failuresBeyond(n, other swarmnet.Node) []swarmnet.PartFailure {
	return slices.DeleteFunc(slices.Clone(n.Failures), func(f swarmnet.PartFailure) bool {
		samePart := func(g swarmnet.PartFailure) bool { return g.Part == f.Part }
		return f.Part == swarmnet.PartSomePaths || slices.ContainsFunc(other.Failures, samePart)
	})
}

func updateOutcome(before, now swarmnet.UpdateStatus) Outcome {
	plainStart := now.State == swarmnet.UpdateRunning && !now.Rebalancing() // the changed settings say more
	if now.State == before.State || plainStart {
		return Outcome{}
	}
	paused := now.State == swarmnet.UpdatePaused || now.State == swarmnet.UpdateRollbackPaused
	return Outcome{Summary: now.Message, Failure: paused}
}

func holderOutcome(before, now swarmnet.FloatingAddress) Outcome {
	was, _ := before.Holder()
	switch is, held := now.Holder(); {
	case was.Node == is.Node:
		return Outcome{}
	case held:
		return Outcome{Summary: "taken by " + is.NodeName}
	}
	return Outcome{Summary: "given up by " + was.NodeName}
}
