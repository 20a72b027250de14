package ops

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Node is a node with its status as a manager.
type Node struct {
	model.Node
	ManagerStatus *ManagerStatus
	self          bool
}

// ManagerStatus is a manager's part in Raft.
type ManagerStatus struct {
	Leader, Reachable, Learner bool
	Addr                       string
}

func (m *ManagerStatus) String() string {
	switch {
	case m == nil:
		return ""
	case m.Leader:
		return "Leader"
	case m.Learner:
		return "Learner"
	case m.Reachable:
		return "Reachable"
	}
	return "Unreachable"
}

// Nodes returns all nodes, sorted by name.
func (c Client) Nodes(ctx context.Context) ([]Node, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, states, err := ListNodes(ctx, control)
	if err != nil {
		return nil, err
	}
	managers := map[string]*ManagerStatus{}
	for _, m := range states {
		managers[m.GetNode()] = &ManagerStatus{Leader: m.GetLeader(), Reachable: m.GetReachable(),
			Learner: m.GetLearner(), Addr: m.GetAddr()}
	}
	self := ""
	if c.Remote == nil {
		if info, err := c.info(ctx); err == nil {
			self = info.GetNodeId()
		}
	}
	out := make([]Node, len(list))
	for i, m := range list {
		n, err := wire.NodeFromProto(m)
		if err != nil {
			return nil, err
		}
		out[i] = Node{Node: n, ManagerStatus: managers[m.GetId()], self: m.GetId() == self}
	}
	ordered.SortBy(out, func(n Node) string { return ordered.NaturalKey(n.Name()) })
	return out, nil
}

// Self reports whether the node's own daemon has answered.
func (n Node) Self() bool { return n.self }

// InspectNode returns a Node, or only a model.Node if it has been removed meanwhile.
func (c Client) InspectNode(ctx context.Context, ref string) (any, error) {
	m, err := c.GetNode(ctx, ref)
	if err != nil {
		return nil, err
	}
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if string(n.ID) == m.GetId() {
			return n, nil
		}
	}
	return wire.NodeFromProto(m)
}

// GetNode returns the node that ref refers to, which may be "self".
func (c Client) GetNode(ctx context.Context, ref string) (*pb.Node, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	if ref, err = c.ResolveSelf(ctx, ref); err != nil {
		return nil, err
	}
	return control.GetNode(ctx, &pb.ObjectRef{Ref: ref})
}

// ChangeNode reads a node's spec, changes it and writes the changed fields back. The write fails if the spec has been
// changed since it was read. After a demotion, it returns when the quorum no longer counts the node.
func (c Client) ChangeNode(ctx context.Context, ref string, change func(*model.NodeSpec) error) error {
	return RepeatEdit(ctx, func() error { return c.changeNodeOnce(ctx, ref, change) })
}

func (c Client) changeNodeOnce(ctx context.Context, ref string, change func(*model.NodeSpec) error) error {
	control, err := c.control(ctx)
	if err != nil {
		return err
	}
	if ref, err = c.ResolveSelf(ctx, ref); err != nil {
		return err
	}
	m, err := control.GetNode(ctx, &pb.ObjectRef{Ref: ref})
	if err != nil {
		return err
	}
	n, err := wire.NodeFromProto(m)
	if err != nil {
		return err
	}
	was := wire.NodeSpecToProto(n.Spec)
	if err := change(&n.Spec); err != nil {
		return err
	}
	spec := wire.NodeSpecToProto(n.Spec)
	_, err = control.UpdateNode(ctx, &pb.UpdateNodeRequest{Ref: m.GetId(), Spec: spec, Version: n.Meta.Updated,
		UpdateMask: wire.ChangedFields(was, spec)})
	return err
}

// ResolveSelf replaces "self" by the id of the node whose daemon answers, as docker does.
func (c Client) ResolveSelf(ctx context.Context, ref string) (string, error) {
	if ref != "self" {
		return ref, nil
	}
	if c.Remote != nil {
		return "", errors.New(`"self" is about one node, and only its daemon's socket knows it: name the node`)
	}
	info, err := c.info(ctx)
	if err != nil {
		return "", err
	}
	return info.GetNodeId(), nil
}

// ManagerAddr adds the default port to a manager's address.
func ManagerAddr(s string) (string, error) {
	if addr, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return netip.AddrPortFrom(addr, 4747).String(), nil
	}
	if i := strings.LastIndexByte(s, ':'); i > 0 && i < len(s)-1 {
		return s, nil
	}
	if s == "" || strings.HasSuffix(s, ":") || strings.HasPrefix(s, ":") {
		return "", fmt.Errorf("%q is not a manager's address: expected HOST:PORT", s)
	}
	return s + ":4747", nil
}
