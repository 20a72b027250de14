package controlapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// historian is a Backend that remembers some events from before Retained.
type historian interface {
	NotableEvents(upTo uint64) []state.Event
}

// Events streams changes from a revision or a time on, until the caller disconnects or the until time is reached. It
// returns OUT_OF_RANGE if the requested changes are no longer retained, because the caller is too slow or has
// reconnected too late. It also does so for a revision that the cluster has not reached. It returns UNAVAILABLE if this
// manager loses the quorum.
func (s *Server) Events(req *pb.EventsRequest, stream pb.Control_EventsServer) error {
	ctx := stream.Context()
	if err := s.b.Linearize(ctx); err != nil {
		return err
	}
	since := req.GetSince()
	began := s.b.View().Revision()
	var older []state.Event
	switch {
	case since > began:
		return status.Errorf(codes.OutOfRange, "revision %d does not exist yet: the cluster is at %d", since, began)
	case since != 0 && req.GetRemaining() > 0:
		since-- // the last events of this revision are wanted, too
	case since == 0 && req.GetSinceTime() != nil:
		since = s.b.Retained()
		if h, ok := s.b.(historian); ok {
			older = h.NotableEvents(since)
		}
	case since == 0:
		since = began
	}
	_ = grpc.SendHeader(ctx, nil) // tells the client that it misses no later event
	var until time.Time
	if req.GetUntil() != nil {
		until = req.GetUntil().AsTime()
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	for {
		over := ctx.Err() != nil // then send only the events from before the end
		changes, upTo, more, err := s.b.Changes(since)
		if err != nil {
			return err
		}
		changes = slices.Insert(changes, 0, older...)
		older = nil
		// No object is kept with its events. One that has changed again since is sent with a later event.
		v := s.b.View()
		for _, c := range changes {
			if c.Revision == req.GetSince() && c.Remaining >= req.GetRemaining() {
				continue
			}
			if req.GetSinceTime() != nil && c.At.Before(req.GetSinceTime().AsTime()) || !until.IsZero() && !c.At.Before(until) {
				continue
			}
			if req.GetBriefPast() && c.Outcome == nil && c.Revision <= began {
				continue
			}
			e := event(c)
			if req.GetObjects() {
				setObject(e, v)
			}
			if err := stream.Send(e); err != nil {
				return err
			}
		}
		since = upTo
		if over {
			return stream.Context().Err()
		}
		if len(changes) > 0 {
			continue // check for changes that arrived while these were sent
		}
		select {
		case <-ctx.Done():
		case <-more:
		case <-time.After(pulse.In(maxSilence)):
			if err := s.b.Linearize(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}

// maxSilence is the time without events after which a stream checks that its manager still follows the leader. One that
// is cut off from the others gets no events, but answers pings.
const maxSilence = 5 * time.Second

func event(e state.Event) *pb.Event {
	origin, fields := e.Request()
	out := &pb.Event{
		Revision: e.Revision, At: timestamppb.New(e.At), Kind: string(e.Kind), Action: e.Action,
		Id: e.ID, Name: e.Name, Actor: e.Actor, Detail: e.Detail, Remaining: e.Remaining, Origin: origin.Proto(),
		Severity: severity(e.Outcome),
	}
	if o := e.Outcome; o != nil {
		out.Summary = o.Summary
		out.Topic = o.Topic
		out.NodeName = o.Node
		out.ExitCode = int32(o.ExitCode)
		out.Cause = string(o.Cause)
	}
	for _, f := range fields {
		out.Changes = append(out.Changes, &pb.FieldChange{Field: f.Field, Old: f.Old, New: f.New})
	}
	return out
}

func severity(o *state.Outcome) string {
	switch {
	case o == nil:
		return "routine"
	case o.Failure:
		return "failure"
	}
	return "notice"
}

// setObject adds the object to its event if its last change is the event's.
func setObject(e *pb.Event, v *state.State) {
	now := func(m model.Meta, ok bool) bool { return ok && m.Updated == e.GetRevision() }
	switch state.Kind(e.GetKind()) {
	case state.KindCluster:
		if o, ok := v.Cluster(); now(o.Meta, ok) {
			e.Object = &pb.Event_Cluster{Cluster: wire.RedactedClusterToProto(o)}
		}
	case state.KindNode:
		if o, ok := v.Node(model.NodeID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Node{Node: wire.NodeToProto(o)}
		}
	case state.KindNetwork:
		if o, ok := v.Network(model.NetworkID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Network{Network: wire.NetworkToProto(o)}
		}
	case state.KindService:
		if o, ok := v.Service(model.ServiceID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Service{Service: wire.ServiceToProto(o)}
		}
	case state.KindTask:
		if o, ok := v.Task(model.TaskID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Task{Task: wire.TaskToProto(o)}
		}
	case state.KindFloating:
		if o, ok := v.FloatingAddress(model.FloatingID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Address{Address: wire.FloatingAddressToProto(o)}
		}
	case state.KindEndpoint:
		if o, ok := v.Endpoint(model.EndpointID(e.GetId())); now(o.Meta, ok) {
			e.Object = &pb.Event_Endpoint{Endpoint: wire.EndpointToProto(o)}
		}
	}
	secrecy.HideWhole(e)
}
