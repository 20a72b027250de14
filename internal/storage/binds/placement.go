package binds

import (
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// Below model.DataLevel, a deploy kept a service with its bind mounts by adding constraints and an action for a lost
// node. The managers' log has such specs, so the results of these functions must never change.

const labelStack = "com.docker.stack.namespace"

func constraintOn(node model.NodeID) string { return "node.id==" + string(node) }

// Node returns the node to which a deploy has constrained a service, or "".
func Node(s model.ServiceSpec) model.NodeID {
	node := model.NodeID(s.Labels[ownlabels.BindNode])
	if !slices.Contains(s.Task.Placement.Constraints, constraintOn(node)) {
		return ""
	}
	return node
}

// Moved returns a service that has a Node with another one.
func Moved(s model.ServiceSpec, to model.NodeID) model.ServiceSpec {
	s.Task = MovedTask(s.Task, Node(s), to)
	s.Labels = maps.Clone(s.Labels)
	s.Labels[ownlabels.BindNode] = string(to)
	return s
}

// MovedTask returns a task that is constrained to one node instead of another.
func MovedTask(t model.TaskSpec, from, to model.NodeID) model.TaskSpec {
	t.Placement.Constraints = slices.Clone(t.Placement.Constraints)
	for i, c := range t.Placement.Constraints {
		if c == constraintOn(from) {
			t.Placement.Constraints[i] = constraintOn(to)
		}
	}
	return t
}

// WithoutPlacement returns a spec without what such a deploy has added. It appended either one constraint with the label
// that names its node, or one for each excluded node.
func WithoutPlacement(s model.ServiceSpec) model.ServiceSpec {
	isBind := func(m model.Mount) bool { return m.Type == model.MountBind }
	isWritableBind := func(m model.Mount) bool { return isBind(m) && !m.ReadOnly }
	if s.Labels[labelStack] == "" {
		return s
	}
	constraints := s.Task.Placement.Constraints
	kept := len(constraints)
	if node := Node(s); node != "" && constraints[kept-1] == constraintOn(node) {
		kept--
	} else if slices.ContainsFunc(s.Task.Mounts, isBind) {
		for kept > 0 && strings.HasPrefix(constraints[kept-1], "node.id!=") {
			kept--
		}
	}
	wasNarrowed := kept < len(constraints)
	if wasNarrowed || s.Labels[ownlabels.BindNode] != "" {
		s.Labels = maps.Clone(s.Labels)
		delete(s.Labels, ownlabels.BindNode)
	}
	if wasNarrowed {
		s.Task.Placement.Constraints = append([]string(nil), constraints[:kept]...)
		delete(s.Labels, ownlabels.SharedBinds) // the deploy has set it, for the nodes that it has not excluded
		loss := s.Task.NodeLoss.Action
		if s.Mode.PerNode() || loss == model.NodeLossReplace || loss == model.NodeLossFence { // only relative paths narrow these
			s.Labels[ownlabels.RelativeBinds] = "true"
		}
	}
	waits := s.Task.NodeLoss == model.NodeLossPolicy{Action: model.NodeLossWait}
	if waits && s.Mode == model.Replicated && slices.ContainsFunc(s.Task.Mounts, isWritableBind) {
		s.Task.NodeLoss = model.NodeLossPolicy{}
	}
	return s
}
