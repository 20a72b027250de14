package stack

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// sendFiles replaces the relative binds of small read-only files by configs or secrets, if only the client has them.
func (p *Plan) sendFiles(ctx context.Context, control pb.ControlClient, nodes []ops.Node) error {
	var paths []string
	for _, s := range p.stack.Services {
		for _, m := range s.Binds {
			if _, _, sendable := m.AsContent(s.Spec); sendable && m.Relative {
				paths = append(paths, m.Source)
			}
		}
	}
	answers, err := findPaths(ctx, control, paths)
	if err != nil {
		return err
	}
	for i := range p.stack.Services {
		s := &p.stack.Services[i]
		s.Binds = only(s.Binds, func(m compose.Bind) bool {
			return !m.Relative || !p.sendFile(s, m, eligible(nodes, s.Spec), answers[m.Source])
		})
	}
	return nil
}

// sendFile reports whether it has replaced a bind. A file that was sent before is sent again, even if a node has it now.
func (p *Plan) sendFile(s *compose.Service, m compose.Bind, nodes []ops.Node, answers map[model.NodeID]pathAnswer) bool {
	was := p.stored(s)
	content, ref, sendable := m.AsContent(s.Spec)
	wasSent := slices.ContainsFunc(was.Task.Secrets, func(r model.SecretRef) bool { return r.Name == ref.Name })
	_, wasBound := bindOf(was, m.Source)
	mayHaveIt := func(n ops.Node) bool {
		if state := answers[n.ID].state; state != pb.PathState_PATH_STATE_UNSPECIFIED {
			return state != pb.PathState_PATH_STATE_MISSING && state != pb.PathState_PATH_STATE_FORBIDDEN
		}
		return wasBound || isReady(&n)
	}
	if !sendable || len(nodes) == 0 || (!wasSent && slices.ContainsFunc(nodes, mayHaveIt)) {
		return false
	}
	t := &s.Spec.Task
	t.Mounts = only(t.Mounts, func(other model.Mount) bool { return other.Target != m.Target })
	t.Secrets = append(slices.Clip(t.Secrets), ref)
	p.stack.Secrets = append(p.stack.Secrets, content)
	p.decide(m.Place, "%s is sent to the nodes as %s %s: deploy again after a change", m.Local, ref.Kind, ref.Name)
	return true
}
