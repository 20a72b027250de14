package web

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ipam"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// level orders objects by their need for attention. The page lists those from warning on as problems.
type level int

const (
	idle level = iota
	good
	busy
	warning
	failed
)

func (l level) String() string { return [...]string{"idle", "good", "busy", "warning", "failed"}[l] }

// health is the condition of an object.
type health struct {
	level   level
	state   string // one or two words for the worst finding
	reasons []string
}

// report adds a finding. The reason may be empty.
func (h *health) report(l level, state, reason string) {
	if l > h.level {
		h.level, h.state = l, state
	}
	if reason != "" && !slices.Contains(h.reasons, reason) {
		h.reasons = append(h.reasons, reason)
	}
}

func (h health) addTo(o object) object {
	o["level"], o["state"], o["reasons"] = h.level.String(), h.state, append([]string{}, h.reasons...)
	return o
}

// nodeHealth returns the condition of a node. manager is nil for a worker.
func nodeHealth(n swarmnet.Node, manager *pb.ManagerStatus) health {
	h := health{level: good, state: "ready"}
	switch n.Spec.Availability {
	case swarmnet.AvailabilityDrain:
		h = health{level: idle, state: "drained"}
	case swarmnet.AvailabilityPause:
		h = health{level: idle, state: "paused"}
	}
	switch n.Status.State {
	case swarmnet.NodeDown:
		h.report(failed, "down", n.Status.Message)
		return h // its last reports are out of date
	case swarmnet.NodeDisconnected:
		h.report(warning, "disconnected", n.Status.Message)
	case swarmnet.NodeUnknown:
		h.report(busy, "joining", "")
	}
	if manager != nil && !manager.GetReachable() {
		h.report(warning, "unreachable", "Its manager does not answer.")
	}
	for _, f := range n.Failures {
		h.report(failed, "failing", f.String())
	}
	for _, p := range n.Degraded {
		h.report(warning, "port degraded", p.Why)
	}
	return h
}

func serviceHealth(s serviceWithStatus) health {
	h := health{level: good, state: "healthy"}
	if s.Desired == 0 {
		h = health{level: idle, state: "no tasks"}
	}
	switch s.Update.State {
	case swarmnet.UpdatePaused:
		h.report(failed, "update paused", s.Update.Message)
	case swarmnet.UpdateRollbackPaused:
		h.report(failed, "rollback paused", s.Update.Message)
	case swarmnet.UpdateRunning:
		h.report(busy, "updating", "")
	case swarmnet.UpdateRollingBack:
		h.report(warning, "rolling back", s.Update.Message)
	}
	if s.Running < s.Desired {
		h.report(busy, "starting", "")
	}
	for _, p := range s.Problems {
		switch {
		case !p.Failed:
		case s.Running == 0:
			h.report(failed, "down", p.Reason)
		case p.Task == "" && p.Node != "":
			h.report(warning, "degraded", "on "+p.NodeName+": "+p.Reason)
		default:
			h.report(warning, "degraded", p.Reason)
		}
	}
	if len(h.reasons) == 0 && len(s.Problems) > 0 { // nothing has failed, but the service waits for something
		h.report(idle, "", s.Problems[0].Reason)
	}
	return h
}

func taskHealth(t swarmnet.Task, n swarmnet.Node) health {
	state := t.Status.State
	h := health{level: idle, state: state.String()}
	switch {
	case state >= swarmnet.TaskFailed:
		h.report(failed, h.state, t.Status.Err)
	case state.Terminal():
	case state < swarmnet.TaskAssigned && t.Status.Message != "":
		h.report(warning, h.state, t.Status.Message)
	case t.Node != "" && n.Status.State != swarmnet.NodeReady:
		h.report(warning, "unknown", "Its node is "+n.Status.State.String()+".")
	case t.Desired > swarmnet.DesireRunning:
		h.report(busy, "stopping", "")
	case state == swarmnet.TaskRunning:
		h.level = good
	default:
		h.report(busy, h.state, t.Status.Message)
	}
	return h
}

// checkRoom reports a network that is nearly full.
func (h *health) checkRoom(name string, r ipam.Room) {
	reason := fmt.Sprintf("%.0f of %.0f addresses are used: %s.", r.Used, r.Used+r.Free, r.Cure(name))
	switch {
	case r.Free <= 0:
		h.report(failed, "full", reason)
	case r.NearlyFull():
		h.report(warning, "nearly full", reason)
	}
}
