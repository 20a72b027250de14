package daemon

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Events streams the events of the node's own objects between two times. Without an end, it goes on until the client
// disconnects.
func (s *localServer) Events(req *pb.EventsRequest, stream grpc.ServerStreamingServer[pb.Event]) error {
	ctx := stream.Context()
	since, until := timeFromProto(req.GetSinceTime()), timeFromProto(req.GetUntil())
	if !until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	// Without a start time, only new events are sent.
	lastEventNumber := uint64(0)
	if since.IsZero() {
		lastEventNumber = s.d.local.LastEvent()
	}
	sendHeaders(stream)
	for {
		pastEnd := ctx.Err() != nil // then send the events up to now and return
		events, last, changed := s.d.local.Events(lastEventNumber)
		lastEventNumber = last
		for _, e := range events {
			tooLate := !until.IsZero() && !e.At.Before(until)
			if e.At.Before(since) || tooLate {
				continue
			}
			// The cluster's events cover tasks and volumes, too. So this node's are only sent if the request sets
			// Containers.
			if !req.GetContainers() && (e.Kind == "task" || e.Kind == "volume") {
				continue
			}
			m := &pb.Event{
				At: timestamppb.New(e.At), Kind: e.Kind, Action: e.Action, Id: e.ID, Name: e.Name,
				Actor: e.Actor, Detail: e.Detail, ExitCode: int32(e.ExitCode),
			}
			if req.GetContainers() && e.Sandbox != nil {
				m.Sandbox = sandboxToProto(*e.Sandbox)
				m.Sandbox.Spec.Task.Env = nil // the API sends no environment variables in events
			}
			if e.From != "" {
				m.Origin = &pb.Origin{From: e.From}
			}
			if err := stream.Send(m); err != nil {
				return err
			}
		}
		if pastEnd {
			return stream.Context().Err() // nil if only the end time was reached
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}
