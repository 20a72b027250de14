package session

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// callTimeout is the time that one manager has for an answer. It is long enough for an election.
	callTimeout = 8 * time.Second
	// drainTimeout is the timeout of calls that wait for acknowledgements of all nodes. It is the time that managers
	// wait for them, plus callTimeout.
	drainTimeout = 18 * time.Second
	// arrivalTimeout is how long a call waits for its endpoint to appear in the assignments. The stream may be
	// reconnecting at that moment.
	arrivalTimeout = 2 * time.Second
)

// Attachment is the endpoint that a sandbox got on a cluster network.
type Attachment struct {
	Network  model.Network
	Endpoint model.Endpoint
}

// Attach requests an endpoint for a sandbox of this node on an attachable network, which a.Network names by any
// reference. If service is the name or id of an external service on that network, the sandbox also joins the service,
// and the endpoint says whether it did. Attach returns when the assignment set contains the endpoint, or after
// arrivalTimeout. A repeated call returns the same endpoint. Errors come from the managers, with their gRPC codes.
// UNAVAILABLE means that no manager answered, so the endpoint may or may not exist.
func (s *Session) Attach(ctx context.Context, sandbox model.TaskID, name, hostname string, a model.NetworkAttachment, service string) (Attachment, error) {
	return s.attach(ctx, a, &pb.AttachRequest{Sandbox: string(sandbox), Name: name, Hostname: hostname, Service: service})
}

// Rename is like Attach, but it replaces the names of an existing endpoint and of its sandbox.
func (s *Session) Rename(ctx context.Context, sandbox model.TaskID, name, hostname string,
	a model.NetworkAttachment, service string) (Attachment, error) {
	return s.attach(ctx, a,
		&pb.AttachRequest{Sandbox: string(sandbox), Name: name, Hostname: hostname, Service: service, Rename: true})
}

// tooLong reports whether the managers refuse a name for its length. Such a name stays on the node.
func tooLong(name string) bool { return len(name) > 63 }

func (s *Session) attach(ctx context.Context, a model.NetworkAttachment, req *pb.AttachRequest) (Attachment, error) {
	a.Aliases = slices.DeleteFunc(slices.Clone(a.Aliases), tooLong)
	if tooLong(req.Name) {
		req.Name = model.ShortID(req.Sandbox)
	}
	req.Attachment = wire.NetworkAttachmentToProto(a)
	var resp *pb.AttachResponse
	err := s.ask(ctx, callTimeout, func(ctx context.Context, c pb.DispatcherClient) (err error) {
		resp, err = c.Attach(ctx, req)
		return err
	})
	if err != nil {
		return Attachment{}, err
	}
	n, err := wire.NetworkFromProto(resp.GetNetwork())
	if err != nil {
		return Attachment{}, status.Errorf(codes.Internal, "the managers' answer: %v", err)
	}
	e, err := wire.EndpointFromProto(resp.GetEndpoint())
	if err != nil {
		return Attachment{}, status.Errorf(codes.Internal, "the managers' answer: %v", err)
	}
	s.await(ctx, resp.GetRevision(), func(set model.AssignmentSet) bool {
		have, ok := set.Endpoints[e.ID]
		return ok && have.Service == e.Service
	})
	return Attachment{Network: n, Endpoint: e}, nil
}

// Detach releases the endpoint of a sandbox on a network. Without network, it releases all endpoints of the sandbox,
// and without sandbox too, all of this node. Endpoints that do not exist count as released. Errors are like those of
// Attach.
func (s *Session) Detach(ctx context.Context, sandbox model.TaskID, network model.NetworkID) error {
	return s.ask(ctx, callTimeout, func(ctx context.Context, c pb.DispatcherClient) error {
		_, err := c.Detach(ctx, &pb.DetachRequest{Sandbox: string(sandbox), Network: string(network)})
		return err
	})
}

// Drain removes a sandbox of this node from the service that it has joined, on every node. It returns when all nodes
// have acknowledged that, or with the names of those that have not. Errors are like those of Attach.
func (s *Session) Drain(ctx context.Context, sandbox model.TaskID) (silent []string, err error) {
	err = s.ask(ctx, drainTimeout, func(ctx context.Context, c pb.DispatcherClient) error {
		resp, err := c.Drain(ctx, &pb.DrainRequest{Sandbox: string(sandbox)})
		silent = resp.GetSilent()
		return err
	})
	return silent, err
}

// ask calls one manager after the other, beginning with the one at the other end of the stream, until one answers.
func (s *Session) ask(ctx context.Context, timeout time.Duration, call func(context.Context, pb.DispatcherClient) error) error {
	addrs := s.managers()
	if now := s.Read().Manager; now != "" {
		addrs = append([]string{now}, slices.DeleteFunc(addrs, func(a string) bool { return a == now })...)
	}
	err := status.Error(codes.Unavailable, "this node knows no manager")
	for _, addr := range addrs {
		if err = askOne(ctx, s, addr, timeout, pb.NewDispatcherClient, call); err == nil || ctx.Err() != nil {
			return err
		}
		if c := status.Code(err); c != codes.Unavailable && c != codes.DeadlineExceeded {
			return err
		}
	}
	return status.Errorf(codes.Unavailable, "no manager answers: %s", status.Convert(err).Message())
}

// askOne makes a call to the manager at addr, with a client of one of its services.
func askOne[C any](ctx context.Context, s *Session, addr string, timeout time.Duration,
	client func(grpc.ClientConnInterface) C, call func(context.Context, C) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+s.connectGrace())
	defer cancel()
	conn, err := s.cfg.Dial(ctx, addr)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer conn.Close()
	return call(ctx, client(conn))
}

// await waits until the assignment set has reached a revision or has accepts it, but at most arrivalTimeout.
func (s *Session) await(ctx context.Context, revision uint64, has func(model.AssignmentSet) bool) {
	ctx, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	for {
		s.mu.Lock()
		set, newer := s.set, s.newer
		s.mu.Unlock()
		if set.Revision >= revision || has(set) {
			return
		}
		select {
		case <-newer:
		case <-ctx.Done():
			return
		}
	}
}
