package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// awaitReady waits until the node has its first assignments. From then on, it is a working member. ctx must end after
// membershipTimeout.
func (m *member) awaitReady(ctx context.Context) error {
	select {
	case <-m.firstAssignments:
		return nil
	case <-m.ended:
		m.d.mu.Lock()
		defer m.d.mu.Unlock()
		if m.d.lastErr != nil {
			return m.d.lastErr
		}
		return errors.New("the node stopped before it had become a member: see the daemon's log")
	case <-ctx.Done():
		return fmt.Errorf("no manager gave this node its assignments within %s: check that managers answer on the addresses that they advertise, and the daemon's log", membershipTimeout)
	}
}

// countVoters counts the cluster's managers that vote. On other nodes than managers it is 0.
func (m *member) countVoters() (n uint32) {
	mgr := m.manager.Load()
	if mgr == nil {
		return 0
	}
	for _, member := range mgr.Raft().Members {
		if member.Voter {
			n++
		}
	}
	return n
}

// managerError returns the reason why the node's manager is locked or has stopped for good, or nil.
func (m *member) managerError() error {
	if m.isLockedManager() {
		return ca.ErrLocked
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.managerErr
}

// addClusterInfo adds the node's information about its cluster to info.
func (m *member) addClusterInfo(info *pb.InfoResponse) {
	rec := m.record()
	info.State = "pending"
	info.NodeId, info.ClusterId = string(m.id.NodeID()), string(m.id.ClusterID())
	info.Role = roleToProto(m.id.Role())
	info.AdvertiseAddr, info.Vtep = rec.Addresses.Advertise, rec.Addresses.VTEP.String()
	info.Managers = rec.Managers
	info.Autolock, info.Locked = m.id.Autolock(), m.id.Locked()
	managerErr := m.managerError()
	m.mu.Lock()
	set, hasAssignments := m.assignments, m.hasAssignments
	m.mu.Unlock()
	select {
	case <-m.ended:
		info.Error = "this node has left the cluster, or was removed from it, and is still ending the cluster's tasks"
	default:
	}
	if managerErr != nil {
		info.Error = managerErr.Error() + "; " + m.managerRemedy()
	}
	if hasAssignments {
		info.State = "active"
		info.FeatureLevel = max(1, set.Cluster.FeatureLevel) // 0 means level 1
		info.DataPathPort = uint32(set.Cluster.DataPathPort)
		for _, t := range set.Tasks {
			notToldToStop := t.Desired <= model.DesireDraining
			if t.Status.State == model.TaskRunning && notToldToStop {
				info.RunningTasks++
			}
		}
	}
	if m.isLockedManager() { // unlike info.Locked, this is never so on a worker
		info.State = "locked"
	}
	if mgr := m.manager.Load(); mgr != nil && managerErr == nil {
		info.FeatureLevel = max(info.FeatureLevel, mgr.View().Level())
		for range mgr.View().Nodes() {
			info.NodeCount++
		}
		// These managers keep the cluster's feature level from rising.
		for _, id := range mgr.LevelHeldBy() {
			n, _ := mgr.View().Node(id)
			info.FeatureLevelHeldBy = append(info.FeatureLevelHeldBy, cmp.Or(n.Name(), string(id)))
		}
		slices.Sort(info.FeatureLevelHeldBy)
		memory := mgr.Memory()
		info.MemoryNeed, info.MemoryBudget, info.MemoryWarning = memory.Need, memory.Budget, memory.Warning()
		info.ManagerCount, info.Quorum = m.countVoters(), mgr.Raft().Leader != 0
		if refusal := mgr.RefusedManager(); refusal != nil {
			info.Error = cmp.Or(info.Error, refusal.Error())
		}
	} else if err := version.CheckCluster(set.Cluster.FeatureLevel); err != nil && hasAssignments {
		info.Error = cmp.Or(info.Error, err.Error())
	}
}

func kernelRelease() string {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return ""
	}
	return unix.ByteSliceToString(u.Release[:])
}
