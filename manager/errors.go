package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

var errStarting = status.Error(codes.Unavailable, "this manager is still starting: try again in a moment")

// rpcError converts an error of the raft group to a gRPC error for a caller of this manager.
func (m *Manager) rpcError(err error) error {
	return m.callError(err, ": it is not known whether the change was made")
}

// callError does the work of rpcError. It adds doubt to the text of a timeout.
func (m *Manager) callError(err error, doubt string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftnode.ErrDiskHangs) && errors.Is(err, context.DeadlineExceeded):
		return status.Errorf(codes.Unavailable, "%v%s; `swarmnet doctor` there looks at the disk",
			raftnode.ErrDiskHangs, doubt)
	case errors.Is(err, raftnode.ErrDiskHangs):
		return status.Errorf(codes.Unavailable, "%v: ask another one", raftnode.ErrDiskHangs)
	case errors.Is(err, raftnode.ErrNoQuorum):
		why := noQuorum(m.Raft())
		if refusal := m.RefusedManager(); refusal != nil {
			why = "no quorum, because " + refusal.Error()
		} else if m.unlockKey() != "" {
			why += "; managers that have restarted are locked: run `swarmnet cluster unlock` there"
		}
		return wire.ErrorInfo{Reason: wire.ReasonNoQuorum}.Status(codes.Unavailable, cmp.Or(m.whyLeftBehind(), why))
	case errors.Is(err, raftnode.ErrOverloaded):
		return status.Error(codes.ResourceExhausted, raftnode.ErrOverloaded.Error())
	case errors.Is(err, raftnode.ErrDiskFull):
		return status.Error(codes.ResourceExhausted, raftnode.ErrDiskFull.Error())
	case errors.Is(err, raftnode.ErrRepeated):
		return status.Errorf(codes.Unavailable, "%v%s", raftnode.ErrRepeated, doubt)
	case errors.Is(err, raftnode.ErrStopped):
		return status.Error(codes.Unavailable, "this manager is stopping: ask another one")
	case errors.Is(err, raftnode.ErrRemoved), errors.Is(err, raftnode.ErrQuarantined):
		return status.Errorf(codes.Unavailable, "%v: ask another one", err)
	case errors.Is(err, raftnode.ErrChange):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		why := "the managers did not answer in time" + doubt + "; " + cmp.Or(m.whyLeftBehind(), m.whySlow())
		return wire.ErrorInfo{Reason: wire.ReasonNoAnswer}.Status(codes.Unavailable, why)
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, "the call was cancelled")
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Internal, err.Error())
}

// whySlow returns what this manager knows about the cause of a timeout. It can tell whether it runs late itself. The
// leader also knows the managers that are up but lack some of its entries, though not why.
func (m *Manager) whySlow() string {
	if lag.Grace() > 0 {
		return "this manager runs late, because its host is overloaded"
	}
	st := m.Raft()
	var kept uint64 // last index on this manager's own disk
	for _, p := range st.Members {
		if p.ID == st.ID {
			kept = p.Match
		}
	}
	var names []string
	for _, p := range st.Members {
		if !st.IsLeader || !p.Active || p.Match >= kept {
			continue
		}
		name := p.NodeID
		if n, ok := m.View().Node(model.NodeID(p.NodeID)); ok {
			name = n.Name()
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return "check the load of each manager, and run `swarmnet doctor` there"
	}
	return "the leader waits for " + strings.Join(names, " and ") + ": check the load there, and run `swarmnet doctor`"
}

// noQuorum returns an error message with the number of missing managers.
func noQuorum(st raftnode.Status) string {
	var voters, missing int
	for _, p := range st.Members {
		if p.Voter {
			voters++
			if !p.Active {
				missing++
			}
		}
	}
	if missing == 0 {
		return fmt.Sprintf("the %d managers have no leader at the moment: try again", voters)
	}
	return fmt.Sprintf("no quorum: %d of %d managers are missing, %d must be up and reach each other: what runs goes on, nothing can be changed", missing, voters, voters/2+1)
}
