package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// waitStep is the time after which a call that waits is renewed, so that a lost manager is noticed.
const waitStep = 30 * time.Second

// Wait waits until a service has converged, and returns it. If a manager fails, Wait goes on with another one. It
// returns an error with the reason if the update was paused. When ctx ends first, the error names what is missing.
func (c *Client) Wait(ctx context.Context, ref string) (*pb.Service, error) {
	var last *pb.Service
	for {
		s, err := c.WaitService(ctx, &pb.WaitServiceRequest{Ref: ref, Timeout: durationpb.New(waitStep)}, grpc.WaitForReady(true))
		switch {
		case err == nil && s.GetStatus().GetConverged():
			return s, nil
		case err == nil && (s.GetUpdate().GetState() == pb.UpdateState_UPDATE_STATE_PAUSED || s.GetUpdate().GetState() == pb.UpdateState_UPDATE_STATE_ROLLBACK_PAUSED):
			return s, fmt.Errorf("the update of %s stopped: %s", s.GetSpec().GetName(), s.GetUpdate().GetMessage())
		case err == nil:
			last = s
		case ctx.Err() == nil && status.Code(err) != codes.Unavailable:
			return nil, err
		}
		if !wake.Sleep(ctx, 100*time.Millisecond) {
			return last, unfinished(ref, last, ctx.Err())
		}
	}
}

func unfinished(ref string, s *pb.Service, err error) error {
	if problems := s.GetStatus().GetProblems(); len(problems) > 0 {
		return fmt.Errorf("service %s has not converged: %s: %w", ref, problems[0].GetReason(), err)
	}
	return fmt.Errorf("service %s has not converged: %w", ref, err)
}
