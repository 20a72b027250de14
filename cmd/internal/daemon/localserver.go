package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// localServer serves the API of this node.
type localServer struct {
	pb.UnimplementedLocalServer
	d *daemon
}

// membershipTimeout limits how long a node may take to become a working member. After that, the attempt is undone.
const membershipTimeout = 30 * time.Second

func (s *localServer) Init(ctx context.Context, req *pb.InitRequest) (*pb.InitResponse, error) {
	d := s.d
	d.commandLock.Lock()
	defer d.commandLock.Unlock()
	if err := d.checkNotInCluster(ctx, "cluster init"); err != nil {
		return nil, err
	}
	spec, err := wire.ClusterSpecFromProto(req.GetSpec())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	spec = clusterSpecWithDefaults(spec)
	if err := limits.Cluster(spec).Check(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := spec.Validate(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	addrs, err := d.cfg.newAddresses(req.GetListenAddr(), req.GetAdvertiseAddr())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	needs := ca.Needs{DataPathPort: spec.DataPathPort, Ingress: model.FirstVNI} // the ingress network's VNI
	if spec.Encryption.All {
		needs.EncryptionPort = spec.Encryption.WithDefaults().Port
	}
	if err := d.checkPorts(addrs, needs, adviceForInit); err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	now := time.Now()
	cluster, err := ca.NewCluster(spec, now)
	if err != nil {
		return nil, err
	}
	if err := d.useExternalRoot(&cluster, req, now); err != nil {
		return nil, err
	}
	if req.GetAutolock() {
		cluster.Autolock, cluster.UnlockKeys = true, []string{ca.NewUnlockKey()}
	}
	id, node, err := ca.FirstManager(cluster, d.cfg.Hostname, availabilityFromProto(req.GetAvailability()), now,
		addrs.advertisedHost().String())
	if err != nil {
		return nil, err
	}
	// The ingress network gets its subnet when the cluster is created, before this node's agent reports its routes.
	if node.Description.Routes, err = d.cfg.routesAndPools(); err != nil {
		d.log.Warn("the host's routes cannot be read: the ingress network may get a subnet that overlaps one", "err", err)
	}
	if err := d.clearStaleFiles(); err != nil {
		return nil, err
	}
	rec := d.cfg.newRecord(addrs, []string{addrs.Advertise})
	rec.SwarmPort = req.GetSwarmPort()                  // for a client of Docker: the manager also listens on port 2377
	node.Description.LocalAddr = rec.addrsToBind().VTEP // the ingress subnet must avoid this address, too
	m := newMember(d, id, rec, &manager.Bootstrap{Cluster: cluster, Node: node})
	if err := d.establishMembership(ctx, m); err != nil {
		return nil, err
	}
	resp := &pb.InitResponse{NodeId: string(id.NodeID()), AdvertiseAddr: addrs.Advertise, UnlockKey: cluster.UnlockKey()}
	resp.Nat = m.describeNAT()
	resp.WorkerToken, _ = ca.TokenFor(cluster, model.RoleWorker)
	resp.ManagerToken, _ = ca.TokenFor(cluster, model.RoleManager)
	return resp, nil
}

func (s *localServer) JoinCluster(ctx context.Context, req *pb.JoinClusterRequest) (*pb.JoinClusterResponse, error) {
	d := s.d
	d.commandLock.Lock()
	defer d.commandLock.Unlock()
	// A member without a session may get a token of its own cluster, as after a recovery at another address. It then
	// keeps its membership, and only switches to the given managers. A bad token is reported further down.
	if t, err := ca.ParseToken(req.GetToken()); err == nil {
		if m := d.currentMember(); m != nil && m.hasLostManagers() && m.id.OwnsToken(ctx, t, req.GetRemotes()) {
			return m.switchManagers(ctx, t, req.GetRemotes())
		}
	}
	if err := d.checkNotInCluster(ctx, "cluster join"); err != nil {
		return nil, err
	}
	if len(req.GetRemotes()) == 0 {
		return nil, status.Error(codes.InvalidArgument, "a manager's address HOST:PORT is missing")
	}
	if _, err := ca.ParseToken(req.GetToken()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	// An outbound-only node may take its address from its route to the managers, and then keeps following that route.
	advertise, fromRoute := d.cfg.joinAddr(req)
	addrs, err := d.cfg.newAddresses(req.GetListenAddr(), advertise)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	// These functions check this host against the cluster's needs. An error cancels the join.
	joined, err := ca.JoinIf(ctx, req.GetRemotes(), req.GetToken(), d.cfg.Hostname,
		availabilityFromProto(req.GetAvailability()),
		func(needs ca.Needs) error { return checkOutbound(req, needs) },
		func(needs ca.Needs) error { return d.cfg.checkUnderlay(addrs, needs) },
		func(needs ca.Needs) error { return d.checkPorts(addrs, needs, adviceForJoin) },
		func(needs ca.Needs) error { return needs.CheckManagers(ctx, d.configuredManagers) })
	if err != nil {
		if _, ok := status.FromError(err); ok {
			return nil, err
		}
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	if err := d.clearStaleFiles(); err != nil {
		return nil, err
	}
	managers := joined.Managers
	if len(managers) == 0 {
		managers = req.GetRemotes()
	}
	rec := d.cfg.newRecord(addrs, managers)
	rec.OutboundOnly = req.GetOutboundOnly()
	rec.FollowsRoute = fromRoute
	rec.SwarmPort = req.GetSwarmPort()
	m := newMember(d, joined.Identity, rec, nil)
	if err := d.establishMembership(ctx, m); err != nil {
		return nil, err
	}
	return &pb.JoinClusterResponse{
		NodeId: string(m.id.NodeID()), Role: roleToProto(m.id.Role()), Nat: m.describeNAT(),
		OutboundOnly: rec.OutboundOnly, Warning: d.routerWarning(ctx),
	}, nil
}

// checkUnderlay returns an error if a join would send traffic over public addresses in plain text.
func (c Config) checkUnderlay(addrs addresses, needs ca.Needs) error {
	if c.TrustedUnderlay {
		return nil
	}
	return needs.CheckUnderlay(addrs.advertisedHost(), addrs.VTEP)
}

// establishMembership installs m as the node's membership, and saves it once it works. If that fails, it undoes the
// whole attempt.
func (d *daemon) establishMembership(ctx context.Context, m *member) error {
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	d.installMember(m)
	err := m.awaitReady(ctx)
	if err == nil {
		err = errors.Join(m.id.Save(d.identityDir()), m.saveRecord())
	}
	if err == nil {
		d.forgetRemoval()
		return nil
	}
	undo, cancelUndo := context.WithTimeout(context.WithoutCancel(ctx), membershipTimeout)
	defer cancelUndo()
	if lerr := m.leave(undo); lerr != nil && !errors.Is(lerr, os.ErrNotExist) {
		d.log.Warn("cannot undo a failed attempt to become a member", "err", lerr)
	}
	return status.Error(codes.FailedPrecondition, err.Error())
}

// checkNotInCluster returns an error if the node is in a cluster. verb names the refused command.
func (d *daemon) checkNotInCluster(ctx context.Context, verb string) error {
	m, err := d.awaitMember(ctx)
	if err != nil {
		return err
	}
	if m != nil {
		return status.Errorf(codes.FailedPrecondition, "%s: this node is already part of a cluster: leave it first with `swarmnet cluster leave`", verb)
	}
	return nil
}

// clearStaleFiles removes the files of an interrupted attempt to create or join a cluster. It keeps a manager's data,
// which may be the only copy of a cluster if the node's record was lost.
func (d *daemon) clearStaleFiles() error {
	// With autolock, only the old identity decrypts that data, so it gets a copy before the identity is deleted.
	if err := errors.Join(d.setManagerDirAside(), d.copyIdentityToFormerManagerDirs()); err != nil {
		return fmt.Errorf("cannot clear the data directory: %w", err)
	}
	for _, sub := range []string{"agent", "identity"} {
		if err := os.RemoveAll(filepath.Join(d.cfg.DataDir, sub)); err != nil {
			return fmt.Errorf("cannot clear the data directory: %w", err)
		}
	}
	return nil
}

func roleToProto(r model.Role) pb.Role {
	return pb.Role(r) + 1 // the API's enum begins with UNSPECIFIED
}

func availabilityFromProto(a pb.Availability) model.Availability {
	if a == pb.Availability_AVAILABILITY_UNSPECIFIED {
		return model.AvailabilityActive
	}
	return model.Availability(a - 1) // the API's enum begins with UNSPECIFIED
}

func (s *localServer) Leave(ctx context.Context, req *pb.LeaveRequest) (*pb.LeaveResponse, error) {
	d := s.d
	d.commandLock.Lock()
	defer d.commandLock.Unlock()
	m, err := d.awaitMember(ctx)
	if err != nil {
		return nil, err
	}
	if m == nil && d.removal() != nil { // nothing to do except to acknowledge the removal
		d.forgetRemoval()
		return &pb.LeaveResponse{}, nil
	}
	if m == nil {
		return nil, status.Error(codes.FailedPrecondition, "cluster leave: this node is in no cluster")
	}
	if !req.GetForce() {
		if err := m.checkMayLeave(ctx); err != nil {
			return nil, err
		}
	}
	m.handOverFloatingIPs(ctx)
	m.releaseAddresses(ctx)
	m.leaveRaftGroup(ctx)
	if err := m.leave(ctx); err != nil {
		return nil, err
	}
	return &pb.LeaveResponse{}, nil
}

// needsForceError returns the error for a request that would be allowed with the field force.
func needsForceError(why string) error {
	return wire.ErrorInfo{Reason: wire.ReasonNeedsForce, Field: "force"}.Status(codes.FailedPrecondition, why)
}

func (s *localServer) Info(ctx context.Context, req *pb.InfoRequest) (*pb.InfoResponse, error) {
	d, host := s.d, readHostInfo()
	info := &pb.InfoResponse{
		Architecture: host.Arch, Cpus: uint32(host.CPUs), Memory: host.Memory,
		Version: version.Version, Commit: version.Commit, GoVersion: runtime.Version(), Kernel: kernelRelease(),
		FastPath: d.balancing.FastPath().String(), BridgeNat: "host", BareImages: true,
		Features: d.features, Balancer: d.balancing.String(), BalancerWhy: d.balancing.Why(), Hostname: d.cfg.Hostname,
		Uptime: durationpb.New(time.Since(d.started).Round(time.Second)),
		State:  "inactive", HighestFeatureLevel: version.FeatureLevel,
	}
	if !req.GetBrief() {
		info.Ipv6Only = isHostIPv6Only()
	}
	d.mu.Lock()
	m, a, lastErr, removed := d.member, d.agent, d.lastErr, d.removed
	d.mu.Unlock()
	if a != nil {
		info.Repaired = a.Repaired() // the number of corrected differences in the kernel
	}
	switch {
	case m != nil:
		m.addClusterInfo(info)
		info.Nat = m.describeNAT()
	case removed != nil:
		info.Error = removed.String()
	case lastErr != nil && !errors.Is(lastErr, errLeft):
		info.State, info.Error = "error", lastErr.Error()
	}
	return info, nil
}

func timeFromProto(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

func (s *localServer) Logs(req *pb.LogsRequest, stream grpc.ServerStreamingServer[pb.LogChunk]) error {
	a, err := s.d.awaitAgent(stream.Context())
	if err != nil {
		return err
	}
	sb, err := s.findSandbox(a, req.GetTask())
	rights := rpcauth.Rights(stream.Context())
	onlyTasks := rights.Role == model.AdminOperator || rights.Scope != nil // as in ServiceLogs
	if err != nil && (onlyTasks || status.Code(err) != codes.NotFound) {
		return err
	}
	if onlyTasks && serviceOfTask(sb) == "" {
		return status.Errorf(codes.PermissionDenied,
			"%s is no task of a service, so its logs need the role admin: ask an admin for such a certificate", sb.Spec.Name)
	}
	if err := checkOwnTask(stream.Context(), sb); err != nil {
		return err
	}
	id := cmp.Or(sb.ID, model.TaskID(req.GetTask())) // a task that is not listed may still have a log
	sendHeaders(stream)
	q := executor.LogQuery{Follow: req.GetFollow(), Tail: int(req.GetTail()), Since: timeFromProto(req.GetSince()), Until: timeFromProto(req.GetUntil())}
	err = a.Logs(stream.Context(), id, q, func(l executor.Line) error {
		return stream.Send(&pb.LogChunk{Data: l.Data, Stderr: l.Stderr, At: timestamppb.New(l.At)})
	})
	if err != nil && stream.Context().Err() == nil {
		return status.Error(codes.NotFound, err.Error())
	}
	return nil
}
