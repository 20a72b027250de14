package dispatcher

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// allocateTimeout limits how long a sandbox waits until a new network has its subnet.
const allocateTimeout = 3 * time.Second

// Attach gives a sandbox of the calling node an endpoint on a network of the cluster. The certificate identifies the
// calling node, and the state decides whether the attachment is possible.
func (s *Server) Attach(ctx context.Context, req *pb.AttachRequest) (*pb.AttachResponse, error) {
	a, err := wire.NetworkAttachmentFromProto(req.GetAttachment())
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "the attachment is malformed: %v", err)
	}
	if err := s.cfg.Backend.Linearize(ctx); err != nil {
		return nil, err
	}
	n, err := s.awaitAllocatedNetwork(ctx, string(a.Network))
	if err != nil {
		return nil, err
	}
	a.Network = n.ID
	if why := s.attachDelayReason(s.cfg.Backend.View(), model.TaskID(req.GetSandbox()), n); why != "" {
		return nil, status.Error(codes.FailedPrecondition, why)
	}
	if err := checkAttachments(s.cfg.Backend.View(), model.TaskID(req.GetSandbox()), a); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	node := rpcauth.Peer(ctx).Node
	results, err := s.cfg.Backend.Propose(ctx, nodeActor(node), state.CreateAttachment{
		Sandbox: model.TaskID(req.GetSandbox()), Name: req.GetName(), Node: node, Attachment: a, Service: req.GetService(),
		Hostname: req.GetHostname(), Rename: req.GetRename(),
	})
	if err != nil {
		return nil, err
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return nil, err
	}
	for e := range s.cfg.Backend.View().EndpointsByTask(model.TaskID(req.GetSandbox())) {
		if string(e.ID) == results[0].ID {
			return &pb.AttachResponse{Network: wire.NetworkToProto(n), Endpoint: wire.EndpointToProto(e), Revision: results[0].Revision}, nil
		}
	}
	return nil, status.Error(codes.Aborted, "the container was detached meanwhile: try again")
}

// attachDelayReason returns the reason why a sandbox cannot get an endpoint on a network yet. After a recovery of the
// cluster, a network gives out no address until the nodes have reported those in use (ReportUse). It returns "" if
// there is no such reason, or the sandbox has an endpoint there already.
func (s *Server) attachDelayReason(v *state.State, id model.TaskID, n model.Network) string {
	for e := range v.EndpointsByTask(id) {
		if e.Network == n.ID {
			return ""
		}
	}
	why, _ := v.AwaitsReports(n, s.cfg.Host.Now())
	return why
}

// checkAttachments returns an error if an attachment would take a task or sandbox above its limits.
func checkAttachments(v *state.State, id model.TaskID, a model.NetworkAttachment) error {
	t, _ := v.Task(id)
	all := slices.Concat(t.Networks, t.Connected) // those of its spec, and those that a user has connected since
	before := limits.Attachments(all...)
	all = slices.DeleteFunc(all, func(o model.NetworkAttachment) bool { return o.Network == a.Network })
	return limits.Attachments(append(all, a)...).CheckUpdate(before)
}

// awaitAllocatedNetwork finds a network. It waits until the network has its subnet and gives out addresses, because
// users attach to a new network at once. After allocateTimeout, it returns the network as it is. The attachment is then
// refused with the reason.
func (s *Server) awaitAllocatedNetwork(ctx context.Context, ref string) (model.Network, error) {
	timeout := time.NewTimer(allocateTimeout)
	defer timeout.Stop()
	for {
		changed := s.cfg.Backend.Changed()
		n, r := s.cfg.Backend.View().FindNetwork(ref)
		if r != nil {
			return n, controlapi.Rejection(state.Result{Err: r})
		}
		if why, _ := s.cfg.Backend.View().AwaitsReports(n, s.cfg.Host.Now()); n.Allocated() && why == "" {
			return n, nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			return n, nil
		case <-ctx.Done():
			return n, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// Drain removes a sandbox of the calling node from the load balancing of the service that it has joined. It returns
// when every node has acknowledged this, or after the timeout state.DrainFor.
func (s *Server) Drain(ctx context.Context, req *pb.DrainRequest) (*pb.DrainResponse, error) {
	node := rpcauth.Peer(ctx).Node
	results, err := s.cfg.Backend.Propose(ctx, nodeActor(node), state.DrainAttachment{
		Sandbox: model.TaskID(req.GetSandbox()), Node: node,
	})
	if err != nil {
		return nil, err
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return nil, err
	}
	t, ok := s.cfg.Backend.View().Task(model.TaskID(results[0].ID))
	if !ok { // the sandbox has not joined a service
		return &pb.DrainResponse{}, nil
	}
	drainRevision := t.Balanced // the revision in which it has left the load balancers
	silent, err := s.awaitAcknowledged(ctx, drainRevision)
	return &pb.DrainResponse{Silent: silent}, err
}

// silentNodeInterval is the time between two checks of the nodes that have not acknowledged. Those that have been
// absent long enough are ignored.
const silentNodeInterval = 500 * time.Millisecond

// awaitAcknowledged waits until every node has acknowledged a revision. It returns the names of the nodes that have not
// done so within state.DrainFor.
func (s *Server) awaitAcknowledged(ctx context.Context, revision uint64) ([]string, error) {
	timeout, ticker := time.NewTimer(state.DrainFor), time.NewTicker(silentNodeInterval)
	defer timeout.Stop()
	defer ticker.Stop()
	absentFor := func(n model.Node, d time.Duration) bool { return s.cfg.Host.Now().Sub(n.Status.Since) >= d }
	for {
		changed := s.cfg.Backend.Changed()
		silent := s.cfg.Backend.View().Silent(revision, absentFor) // the nodes that are still awaited
		if len(silent) == 0 {
			return nil, nil
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-timeout.C:
			var names []string
			for _, n := range silent {
				names = append(names, n.Name())
			}
			return names, nil
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// Detach removes endpoints of the calling node's sandboxes.
func (s *Server) Detach(ctx context.Context, req *pb.DetachRequest) (*pb.DetachResponse, error) {
	node := rpcauth.Peer(ctx).Node
	results, err := s.cfg.Backend.Propose(ctx, nodeActor(node), state.RemoveAttachment{
		Sandbox: model.TaskID(req.GetSandbox()), Node: node, Network: model.NetworkID(req.GetNetwork()),
	})
	if err != nil {
		return nil, err
	}
	if err := controlapi.Rejection(results[0]); err != nil {
		return nil, err
	}
	return &pb.DetachResponse{Revision: results[0].Revision}, nil
}
