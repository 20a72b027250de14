package manager

import (
	"context"
	"strings"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// members checks certificates against the nodes in the state. The certificate of a removed node is not valid. That of a
// demoted manager only counts as a worker's.
type members struct{ m *Manager }

func (s members) KindOf(ctx context.Context, p ca.Peer, method string) (ca.Kind, error) {
	// Raft checks its callers against its own table of members: see raftnode.Node.Admit. The managers of a successor
	// cluster may be unknown here, and prove their claim with a signature.
	if strings.HasPrefix(method, "/swarmnet.v1.Raft/") || method == pb.Succession_Announce_FullMethodName {
		return p.Kind, nil
	}
	if kind, ok := s.kind(p); ok {
		return kind, nil
	}
	if err := s.m.Linearize(ctx); err != nil {
		return ca.KindNone, s.m.rpcError(err)
	}
	kind, ok := s.kind(p)
	if !ok && kind == ca.KindNone {
		return ca.KindNone, s.m.removedError(p.Node)
	}
	return kind, nil
}

// removedError returns the error for a node that is not in the cluster. The caller must have a linearized state.
func (m *Manager) removedError(id model.NodeID) error {
	if _, ok := m.View().Cluster(); !ok {
		return errStarting // this manager does not have the nodes yet
	}
	return wire.RemovedError(id)
}

// kind returns the effective kind of a node. ok is false if a newer state may lead to another result.
func (s members) kind(p ca.Peer) (kind ca.Kind, ok bool) {
	n, there := s.m.View().Node(p.Node)
	switch {
	case !there:
		return ca.KindNone, false
	case p.Kind == ca.KindManager && n.Spec.Role != model.RoleManager && n.RaftID == 0:
		return ca.KindWorker, false
	}
	return p.Kind, true
}
