package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
)

// managerAnswerTimeout is the time within which another manager must answer to count for the quorum.
const managerAnswerTimeout = 5 * time.Second

// overrideHint ends each refusal of a reset. The uninstall script of a distribution's package prints it too, while the
// daemon is still running.
const overrideHint = "stop the daemon and run `swarmnet daemon reset --force`"

// checkMembership returns the node's id and role in its cluster, and an error if the cluster needs the node. It reads
// the data directory and asks the other managers, so it does not need this node's daemon.
func checkMembership(ctx context.Context, dataDir string, o ResetOptions) (ResetResult, error) {
	rec, isMember, err := loadRecord(dataDir)
	if err == nil && !isMember {
		return ResetResult{}, nil
	}
	id, idErr := ca.Load(filepath.Join(dataDir, "identity"))
	if err := errors.Join(err, idErr); err != nil {
		return ResetResult{}, fmt.Errorf("cannot tell whether a cluster needs this node: %w; or %s", err, overrideHint)
	}
	r := ResetResult{Node: string(id.NodeID()), Manager: id.Role() == model.RoleManager}
	otherManagers := slices.DeleteFunc(rec.Managers, func(addr string) bool { return addr == rec.Addresses.Advertise })
	if r.Manager && len(otherManagers) == 0 {
		if o.KeepData && !hasWorkers(dataDir) { // no other node needs it, and it comes back with its data
			return ResetResult{}, nil
		}
		return ResetResult{}, errors.New("this node is the only manager, and its cluster would end: " +
			"promote another node and demote this one; or " + overrideHint)
	}
	if !r.Manager || o.Force {
		return r, nil
	}
	all, unreachable := len(otherManagers)+1, unreachableManagers(ctx, id, otherManagers)
	remaining := len(otherManagers) - len(unreachable)
	if remaining > all/2 {
		return r, nil
	}
	cure := "demote it first with `swarmnet node demote`"
	if len(unreachable) > 0 {
		cure = "first start or demote those that do not answer (" + strings.Join(unreachable, ", ") + ")"
	}
	return r, fmt.Errorf("without this manager the cluster has no quorum, since %d of %d managers would be up: %s; or %s",
		remaining, all, cure, overrideHint)
}

// hasWorkers reports whether the node's last assignments list another node that is not down.
func hasWorkers(dataDir string) bool {
	set, err := StoredAssignments(dataDir)
	for id, n := range set.Nodes {
		if id != set.Self && n.Status.State != model.NodeDown {
			return true
		}
	}
	return err != nil // if the assignments cannot be read, assume that there are workers
}

// unreachableManagers returns the addresses at which no manager of the node's cluster answers.
func unreachableManagers(ctx context.Context, id *ca.Identity, addrs []string) []string {
	ctx, cancel := context.WithTimeout(ctx, managerAnswerTimeout)
	defer cancel()
	unreachable := slices.Clone(addrs)
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			conn, err := grpc.NewClient("passthrough:///"+addr, id.DialOptions()...)
			if err != nil {
				return
			}
			defer conn.Close()
			// The handshake is enough. They may have no leader yet, because this one has just stopped.
			conn.Connect()
			for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
				if state == connectivity.TransientFailure || !conn.WaitForStateChange(ctx, state) {
					return
				}
			}
			unreachable[i] = ""
		})
	}
	wg.Wait()
	return slices.DeleteFunc(unreachable, func(addr string) bool { return addr == "" })
}
