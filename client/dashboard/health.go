package dashboard

import (
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// level orders objects by their need for attention.
type level int

const (
	idle level = iota
	good
	busy
	warning
	failed
)

func (l level) String() string { return [...]string{"idle", "good", "busy", "warning", "failed"}[l] }

// health is the state of an object in plain words. Only findings say whether it has a fault.
type health struct {
	level    level
	state    string // one or two words
	ifFaulty string // replaces state if there is a fault
	message  string // of its status
}

func (h health) addTo(o object) object {
	o["level"], o["state"], o["message"] = h.level.String(), h.state, h.message
	return o
}

func nodeHealth(n model.Node) health {
	switch {
	case n.Status.State == model.NodeDown:
		return health{level: failed, state: "down", message: n.Status.Message}
	case n.Status.State == model.NodeDisconnected:
		return health{level: warning, state: "disconnected", message: n.Status.Message}
	case n.Status.State == model.NodeUnknown:
		return health{level: busy, state: "joining"}
	case n.Spec.Availability == model.AvailabilityDrain:
		return health{level: idle, state: "drained"}
	case n.Spec.Availability == model.AvailabilityPause:
		return health{level: idle, state: "paused"}
	}
	return health{level: good, state: "ready"}
}

// networkHealth names the change of a network. Its message is the one that `network update` prints while it waits.
func networkHealth(n ops.Network, clusterEncrypts bool) health {
	var goals []string
	if n.Closing {
		goals = append(goals, "internal")
	}
	if n.Switching && n.WantsEncryption(clusterEncrypts) {
		goals = append(goals, "encrypted")
	} else if n.Switching {
		goals = append(goals, "unencrypted")
	}
	h := health{level: busy, message: n.JoinedNotes()}
	switch {
	case !n.Allocated():
		h.state = "pending"
	case len(goals) > 0:
		h.state = "becoming " + strings.Join(goals, ", ")
	case n.Changing:
		h.state = "changing"
	default:
		h.level, h.state = good, "ready"
	}
	return h
}

func serviceHealth(s serviceWithStatus) health {
	h := health{level: busy}
	switch u := s.Update.State; {
	case s.Converged && s.Running > 0:
		h.level, h.state = good, "healthy"
	case s.Converged && s.Completed > 0:
		h.level, h.state = good, "completed"
	case s.Spec.IsRun() && len(s.Problems) > 0 && s.Problems[0].Cause.Code == model.CauseJobFailed:
		h.level, h.state = idle, "run failed"
	case u == model.UpdatePaused:
		h.level, h.state = warning, "update paused"
	case u == model.UpdateRollbackPaused:
		h.level, h.state = warning, "rollback paused"
	case u == model.UpdateRunning:
		h.state = "updating"
	case u == model.UpdateRollingBack:
		h.state = "rolling back"
	case s.Desired == 0:
		h.level, h.state = idle, "no tasks"
	case s.Spec.Mode.IsJob() && s.Running > 0:
		h.state = "running"
	case s.Running+s.Completed == 0:
		h.state, h.ifFaulty = "starting", "down"
	case s.Updated+s.Completed < s.Desired:
		h.state, h.ifFaulty = "starting", "degraded"
	default: // only nodes are awaited, or a task is unhealthy, which is a finding
		h.level, h.state = good, "running"
	}
	if len(s.Problems) > 0 {
		h.message = s.Problems[0].Reason
	}
	return h
}

// expectedTasks returns the number of tasks that should run now. A run lacks none: its result is for its user.
func expectedTasks(s serviceWithStatus) uint32 {
	if s.Spec.IsRun() {
		return s.Running
	}
	return s.Desired - min(s.Completed, s.Desired)
}

func taskHealth(t model.Task, n model.Node) health {
	state := t.Status.State
	h := health{level: idle, state: state.String()}
	switch {
	case state >= model.TaskFailed:
		h.level, h.message = failed, t.Status.Err
	case state.Terminal():
	case state < model.TaskAssigned && t.Status.Message != "":
		h.level, h.message = warning, t.Status.Message
	case t.Node != "" && n.Status.State != model.NodeReady:
		h.level, h.state, h.message = warning, "unknown", "Its node is "+n.Status.State.String()+"."
	case t.Desired > model.DesireRunning:
		h.level, h.state = busy, "stopping"
	case state == model.TaskRunning:
		h.level = good
	default:
		h.level, h.message = busy, t.Status.Message
	}
	return h
}
