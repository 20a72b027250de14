package stack

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// planBindsDuringUpgrade is planBinds while a manager or a node is below model.DataLevel. Nothing can choose a node for a
// new source then, so it must not need a choice.
func (p *Plan) planBindsDuringUpgrade(ctx context.Context, control pb.ControlClient, nodes []ops.Node, level uint32) error {
	var paths []string
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		p.completeBinds(s)
		if level < model.DataLevel {
			delete(s.Spec.Labels, ownlabels.RelativeBinds) // older managers refuse it
			keepPlacement(s, p.stored(s))
		}
		for _, m := range s.Binds {
			paths = append(paths, m.Source)
		}
	}
	answers, err := findPaths(ctx, control, paths)
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		for _, m := range s.Binds {
			if _, isStored := bindOf(p.stored(s), m.Source); !isStored {
				p.checkNewSource(s, m, eligible(nodes, s.Spec), answers[m.Source])
			}
		}
	}
	return err
}

// keepPlacement leaves a service where the last release's deploy has put it.
func keepPlacement(s *compose.Service, was model.ServiceSpec) {
	written := binds.WithoutPlacement(was)
	if written.Task.NodeLoss == s.Spec.Task.NodeLoss {
		s.Spec.Task.NodeLoss = was.Task.NodeLoss
	}
	if added := was.Task.Placement.Constraints[len(written.Task.Placement.Constraints):]; len(added) > 0 {
		s.Spec.Task.Placement.Constraints = slices.Concat(s.Spec.Task.Placement.Constraints, added)
	}
	for label, value := range was.Labels {
		if _, isWritten := written.Labels[label]; !isWritten {
			s.Spec.Labels[label] = value
		}
	}
}

// checkNewSource refuses a source unless all nodes are alike in it. It plans to create one that they all lack.
func (p *Plan) checkNewSource(s *compose.Service, m compose.Bind, nodes []ops.Node, answers map[model.NodeID]pathAnswer) {
	if len(nodes) == 0 || answers == nil {
		return
	}
	isData := binds.MayHoldData(m.Mount) && binds.FollowsData(s.Spec)
	state := answers[nodes[0].ID].state
	differs := func(n ops.Node) bool {
		a := answers[n.ID]
		return a.state != state || (isData && a.details.GetChosen() != nil && !a.details.GetRemote())
	}
	creates := state == pb.PathState_PATH_STATE_MISSING && mayCreate(m)
	switch {
	case len(nodes) > 1 && (isData || m.Relative) && (slices.ContainsFunc(nodes, differs) || (creates && isData)):
		p.refuse(m.Place, "the nodes differ in %s, and only upgraded ones can be compared: upgrade all nodes, or "+
			"choose one by a constraint such as node.hostname==%s", m.Source, nodes[0].Description.Hostname)
	case state == pb.PathState_PATH_STATE_MISSING && m.Relative && (hasFiles(m.Local) || !creates):
		p.refuse(m.Place, "no node has %s: create it there first", m.Source)
	case creates && s.Spec.Mode.PerNode():
		setCreateSource(s, m.Source, true)
	case creates:
		for _, n := range only(nodes, func(n ops.Node) bool { return isReady(&n) }) {
			p.folders = append(p.folders, &pb.NewBindFolder{Node: string(n.ID), Path: m.Source})
			p.decide(m.Place, "%s is created on %s as an empty folder", m.Source, n.Name())
		}
	}
}
