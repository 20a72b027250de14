package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Restore creates a cluster from a backup. It changes nothing on this node before it has read the whole backup.
//
// A trial tests a backup while the original cluster runs. It restores the objects into a cluster with a new id and new
// keys, so that the two clusters cannot take each other's nodes for their own.
func (s recoveryServer) Restore(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RecoveryResponse]) error {
	d, ctx := s.d, stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	opts := first.GetOptions()
	d.commandLock.Lock()
	defer d.commandLock.Unlock()
	oldMember, err := d.awaitMember(ctx)
	if err != nil {
		return err
	}
	if opts.GetTrial() && (oldMember != nil || opts.GetForce()) {
		return status.Error(codes.FailedPrecondition, "a trial needs a host that is in no cluster, and is never forced")
	}
	if oldMember != nil && !opts.GetForce() {
		return needsForceError("this node is already part of a cluster: restore the backup on a host that is in none, or force it, so that this node leaves its cluster")
	}
	addrs, err := d.cfg.newAddresses(opts.GetListenAddr(), opts.GetAdvertiseAddr())
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	restored, err := readBackup(stream)
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the backup cannot be used: %v", err)
	}
	cluster, _ := restored.Cluster()
	ingress, _ := restored.IngressNetwork()
	// WireGuard's port is not checked. If it is taken, the user needs the restored cluster to choose another.
	needs := ca.Needs{DataPathPort: cluster.Spec.DataPathPort, Ingress: ingress.VNI}
	// The advice is that of a join, because the user cannot choose another data path port here either.
	if err := d.checkPorts(addrs, needs, adviceForJoin); err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	var trialCluster *model.Cluster
	if opts.GetTrial() {
		fresh, err := ca.NewCluster(cluster.Spec, time.Now())
		if err != nil {
			return err
		}
		fresh.Autolock, fresh.UnlockKeys = cluster.Autolock, cluster.UnlockKeys
		cluster, trialCluster = fresh, &fresh
	}
	id, node, err := ca.FirstManager(cluster, d.cfg.Hostname, availabilityFromProto(opts.GetAvailability()), time.Now(),
		addrs.advertisedHost().String())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the backup cannot be used: %v", err)
	}
	if node.Description.Routes, err = d.cfg.routesAndPools(); err != nil {
		d.log.Warn("the host's routes cannot be read", "err", err)
	}
	if !opts.GetForce() && !opts.GetTrial() {
		answers := func(ctx context.Context, addr string) bool { return answersAsManager(ctx, id, addr) }
		if addr := findFirstManager(ctx, opts.GetHeader().GetManagers(), addrs.Advertise, answers); addr != "" {
			return needsForceError("manager " + addr + " of this cluster answers, and its state is newer than the backup: " +
				"if the managers have no quorum, recover the cluster there; to test the backup, use --trial; " +
				"otherwise force the restoration, which ends those managers")
		}
	}
	if oldMember != nil {
		oldMember.releaseAddresses(ctx)
		// Leave the raft group only if it is another cluster's. The nodes of the backup's own cluster would otherwise
		// forget this address, at which they must find the restored manager.
		if oldMember.id.ClusterID() != cluster.ID {
			oldMember.leaveRaftGroup(ctx)
		}
		if err := oldMember.leave(ctx); err != nil {
			return err
		}
	}
	if err := d.clearStaleFiles(); err != nil {
		return err
	}
	out, err := manager.Restore(manager.Recovery{
		DataDir: filepath.Join(d.cfg.DataDir, "manager"), Addr: addrs.Advertise, Now: time.Now(), Identity: id,
		MaxLevel: uint32(d.cfg.MaxFeatureLevel), Trial: trialCluster,
	}, restored, node)
	if err != nil {
		if cerr := d.clearStaleFiles(); cerr != nil {
			d.log.Warn("cannot undo a failed restore", "err", cerr)
		}
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	rec := d.cfg.newRecord(addrs, []string{addrs.Advertise})
	// A cluster that was set up through Docker's API also listens on Docker Swarm's port 2377, and keeps doing so. The
	// backup lists that port among its managers' addresses. Older backups do not, so the node's old record counts, too.
	hadSwarmPort := oldMember != nil && oldMember.record().SwarmPort
	rec.SwarmPort = hadSwarmPort || slices.ContainsFunc(opts.GetHeader().GetManagers(), hasSwarmPort)
	m := newMember(d, id, rec, nil)
	if err := d.establishMembership(ctx, m); err != nil {
		return err
	}
	resp := recoveryResponse(m, out)
	resp.Trial = opts.GetTrial()
	return stream.SendAndClose(resp)
}

// readBackup reads the state in a backup, and then waits for the end of the stream. The client checks the file while it
// sends it, and aborts the stream if it finds damage. So only a regular end shows that the state is intact.
func readBackup(stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RecoveryResponse]) (*state.State, error) {
	backup := &restoreReader{stream: stream}
	restored, err := state.Restore(backup)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, backup)
	return restored, err
}

// restoreReader reads the backup's data from the stream's messages after the first.
type restoreReader struct {
	stream grpc.ClientStreamingServer[pb.RestoreRequest, pb.RecoveryResponse]
	rest   []byte
}

func (r *restoreReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		m, err := r.stream.Recv()
		if err != nil {
			if errors.Is(err, io.EOF) {
				return 0, io.EOF
			}
			return 0, fmt.Errorf("the command has ended: %w", err)
		}
		r.rest = m.GetData()
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// answersAsManager reports whether a manager answers at addr. It announces a successor with epoch 0, which changes
// nothing. A refusal counts as an answer, too.
func answersAsManager(ctx context.Context, id *ca.Identity, addr string) bool {
	// Without a quorum, a manager cannot renew its certificate.
	acceptExpiredCert := func(model.NodeID) bool { return true }
	conn, err := grpc.NewClient("passthrough:///"+addr, id.MemberDialOptions(acceptExpiredCert)...)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = pb.NewSuccessionClient(conn).Announce(ctx, &pb.Successor{})
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return false
	}
	return true
}
