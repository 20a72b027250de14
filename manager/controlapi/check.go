package controlapi

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxRefused is the number of refused calls that ends a check.
const maxRefused = 100

// CheckChanges passes the calls to a second Server whose backend replicates nothing. So they meet the same checks as
// real calls.
func (s *Server) CheckChanges(stream pb.Control_CheckChangesServer) error {
	ctx := stream.Context()
	v, err := s.read(ctx)
	if err != nil {
		return err
	}
	trial, out := New(&trialBackend{s.b, v}), &pb.CheckChangesResponse{}
	trial.onlyChecks, trial.budget.ledger = true, s.budget.forTrial(s.b.View)
	for i := uint32(0); len(out.Refused) < maxRefused; i++ {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if err := trial.call(ctx, req); err != nil {
			out.Refused = append(out.Refused, &pb.RefusedCall{Index: i, Message: status.Convert(err).Message()})
		}
	}
	return stream.SendAndClose(out)
}

func (s *Server) call(ctx context.Context, req *pb.CheckChangesRequest) (err error) {
	switch c := req.GetCall().(type) {
	case *pb.CheckChangesRequest_CreateNetwork:
		_, err = s.CreateNetwork(ctx, c.CreateNetwork)
	case *pb.CheckChangesRequest_UpdateNetwork:
		_, err = s.UpdateNetwork(ctx, c.UpdateNetwork)
	case *pb.CheckChangesRequest_PutSecret:
		_, err = s.PutSecret(ctx, c.PutSecret)
	case *pb.CheckChangesRequest_CreateService:
		_, err = s.CreateService(ctx, c.CreateService)
	case *pb.CheckChangesRequest_UpdateService:
		_, err = s.UpdateService(ctx, c.UpdateService)
	case *pb.CheckChangesRequest_TakePorts:
		_, err = s.TakePorts(ctx, c.TakePorts)
	case *pb.CheckChangesRequest_SetServiceLogin:
		_, err = s.SetServiceLogin(ctx, c.SetServiceLogin)
	case *pb.CheckChangesRequest_RemoveService:
		_, err = s.RemoveService(ctx, c.RemoveService)
	default:
		err = status.Error(codes.Unimplemented, "this manager cannot check such a call")
	}
	return err
}

// trialBackend applies commands to a state of its own.
type trialBackend struct {
	Backend
	v *state.State
}

// askerOf returns a backend's means to ask nodes. A trial has those of the real backend, so it must only ask questions
// that change nothing.
func askerOf[T any](b Backend) (asker T, ok bool) {
	if trial, isTrial := b.(*trialBackend); isTrial {
		b = trial.Backend
	}
	asker, ok = b.(T)
	return asker, ok
}

func (b *trialBackend) View() *state.State              { return b.v }
func (b *trialBackend) Linearize(context.Context) error { return nil }
func (b *trialBackend) Leaderless() time.Duration       { return 0 }

func (b *trialBackend) Propose(_ context.Context, _ string, cmds ...state.Command) ([]state.Result, error) {
	batch := state.Batch{At: time.Now(), Commands: cmds, Level: b.v.Level()}
	if _, err := state.EncodeBatch(batch); err != nil { // it refuses settings above the feature level
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	results := b.apply(batch.At, cmds)
	if _, ok := cmds[0].(state.CreateNetwork); ok { // the leader takes its subnets before the next call arrives
		d := state.NewDraft(b.v, batch.At)
		allocator.Networks(d)
		b.apply(batch.At, d.Commands())
	}
	return results, nil
}

func (b *trialBackend) apply(at time.Time, cmds []state.Command) []state.Result {
	results := make([]state.Result, len(cmds))
	for i, cmd := range cmds {
		b.v, results[i], _ = state.Apply(b.v, cmd, state.Meta{At: at})
	}
	return results
}
