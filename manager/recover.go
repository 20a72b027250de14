package manager

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Recovery describes the manager that forms a new group.
type Recovery struct {
	FS      vfs.FS // default: the file system of the host
	DataDir string // the manager's directory: see Config
	Addr    string // HOST:PORT at which others will reach the manager
	Now     time.Time
	// Identity is the node of a Restore. It is only needed with autolock.
	Identity *ca.Identity
	// MaxLevel is that of Config.
	MaxLevel uint32
	// Trial is that of state.RecoverConfig. It is only for a Restore.
	Trial *model.Cluster
	// SegmentSize is that of raftnode.Config.
	SegmentSize int64
}

// Recovered describes the cluster after a recovery.
type Recovered struct {
	Cluster    model.Cluster
	LastChange time.Time // the last change before the recovery
	Damage     string    // in one line; empty if there is none
	Former     []string  // names of the former managers, which are workers now
	FormerLog  string    // directory with the previous log; empty if there was none
	// ToTell are the names of the nodes that cannot know the manager's address.
	ToTell []string
	// AwaitedUntil is the time before which no other node is given up. It is zero if none is awaited.
	AwaitedUntil time.Time
}

// ForceNewCluster makes a manager the only one of its cluster, with all readable data of its log. No manager may be
// running in the directory. The manager announces the new cluster at its next start. After a crash, the directory
// contains either the unchanged manager or the complete new group.
func ForceNewCluster(r Recovery, id *ca.Identity) (Recovered, error) {
	r.FS = cmp.Or[vfs.FS](r.FS, vfs.OS{})
	old, err := openRaftIdentity(r.FS, r.DataDir, id)
	if errors.Is(err, errNoRaftIdentity) {
		return Recovered{}, fmt.Errorf("%s holds no copy of the cluster", r.DataDir)
	}
	if err != nil {
		return Recovered{}, err
	}
	found := newReplica()
	log, err := raftnode.Salvage(raftnode.Config{
		FS: r.FS, Dir: old.raftDir(r.DataDir), Key: old.Key, ID: old.ID, ClusterID: string(id.ClusterID()), StateMachine: found,
	})
	if err != nil {
		return Recovered{}, err
	}
	node, ok := found.view().Node(id.NodeID())
	if !ok {
		return Recovered{}, fmt.Errorf("the copy in %s ends before this node joined the cluster: use another manager's, or a backup", r.DataDir)
	}
	out, s, err := r.succeed(found.view(), node, log.Members)
	if err != nil {
		return Recovered{}, err
	}
	// The former log can only be read with its key, so store the old identity beside it.
	former := old.raftDir(r.DataDir)
	if err := old.saveFor(r.FS, former, id); err != nil {
		return Recovered{}, err
	}
	out.Damage, out.FormerLog = log.Damage, former
	return out, s.saveFor(r.FS, r.DataDir, id)
}

// Restore creates the directory of the first manager of a cluster that continues from a copy of its state. The
// directory must be empty. Unless it is a trial, the manager announces the new cluster to those in the copy.
func Restore(r Recovery, copied *state.State, node model.Node) (Recovered, error) {
	r.FS = cmp.Or[vfs.FS](r.FS, vfs.OS{})
	out, s, err := r.succeed(copied, node, nil)
	if err != nil {
		return Recovered{}, err
	}
	return out, s.saveFor(r.FS, r.DataDir, r.Identity)
}

// succeed writes the log of the new group. The log takes effect when the returned identity is saved. The new manager
// will notify the other members of the former group.
func (r Recovery) succeed(from *state.State, node model.Node, members []raftnode.Peer) (Recovered, raftIdentity, error) {
	next, err := from.Recover(state.RecoverConfig{
		At: r.Now, Node: node, Level: cmp.Or(r.MaxLevel, version.FeatureLevel), Trial: r.Trial,
	})
	if err != nil {
		return Recovered{}, raftIdentity{}, err
	}
	cluster, _ := next.State.Cluster()
	out := Recovered{Cluster: cluster, LastChange: from.LastChange()}
	s := newRaftIdentity(next.RaftID).inNewDir(r.FS, r.DataDir)
	_, known := from.Node(node.ID) // whether the nodes know the manager's address
	for _, n := range next.Former {
		out.Former = append(out.Former, n.Name())
		s.Former = append(s.Former, formerManager{Node: n.ID, Addr: n.Description.APIAddr})
		known = known || n.Description.APIAddr == r.Addr
	}
	for n := range next.State.Nodes() {
		if n.ID != node.ID && !known {
			out.ToTell = append(out.ToTell, n.Name())
		}
		if n.ID != node.ID && n.Status.Awaited.After(r.Now) {
			out.AwaitedUntil = n.Status.Awaited
		}
	}
	slices.Sort(out.Former)
	slices.Sort(out.ToTell)
	for _, p := range members {
		f := formerManager{Node: model.NodeID(p.NodeID), Addr: p.Addr}
		if f.Node != node.ID && !slices.Contains(s.Former, f) {
			s.Former = append(s.Former, f)
		}
	}
	err = raftnode.Seed(raftnode.Config{
		FS: r.FS, Dir: s.raftDir(r.DataDir), Key: s.Key, ID: s.ID, NodeID: string(node.ID), Addr: r.Addr, ClusterID: string(cluster.ID),
		SegmentSize: r.SegmentSize,
	}, next.State.Snapshot(), members)
	return out, s, err
}
