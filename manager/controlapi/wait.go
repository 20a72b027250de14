package controlapi

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/release"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
	"google.golang.org/protobuf/proto"
)

// serviceToProto returns a function that converts a service and adds its status.
func serviceToProto(v *state.State) func(model.Service) *pb.Service {
	cluster, _ := v.Cluster()
	most := limits.MaxTasks(cluster, v.Shared().Nodes())
	return func(s model.Service) *pb.Service {
		m := wire.ServiceToProto(s)
		st := orchestrator.StatusIn(v, s)
		if !st.Converged && most > 0 && v.TaskCount() >= most {
			st.Problems = append(st.Problems, model.ServiceProblem{Reason: fmt.Sprintf(
				"the cluster has %d tasks, and begins no slot from %d on: scale down or remove services",
				v.TaskCount(), most)})
		}
		m.Status = wire.ServiceStatusToProto(st)
		return m
	}
}

const (
	// waitPause is the minimum time between two computations of a status, because thousands of tasks may start at once.
	waitPause = 20 * time.Millisecond
	// pausePerCall lengthens that time for the calls of a large stack. Together they compute 200 statuses a second.
	pausePerCall = 5 * time.Millisecond
	// progressPause is the minimum duration of a call that only reports progress, so that its caller needs no limit.
	progressPause = 50 * time.Millisecond
	// answerEarly is the time before the deadline of a call at which WaitService answers, so that the answer arrives.
	answerEarly = 500 * time.Millisecond
)

// awaitState returns the first state that meets a condition, or the latest state and false after a time limit.
func (s *Server) awaitState(ctx context.Context, limit time.Duration,
	condition func(*state.State) bool) (*state.State, bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		v := s.b.View()
		if met := condition(v); met || ctx.Err() != nil {
			return v, met
		}
		changed := s.b.Changed()
		if s.b.View() != v { // the channel only tells of later states
			continue
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// WaitService returns a service when it has converged, when its update was paused, when it is a job and has
// failed, or when the time is over. With a seen status, it returns when the service has another one.
func (s *Server) WaitService(ctx context.Context, req *pb.WaitServiceRequest) (*pb.Service, error) {
	over, cancel := ctx, context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok {
		over, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerEarly, time.Until(deadline)/10)))
	}
	defer cancel()
	if req.GetTimeout() != nil {
		if req.GetTimeout().CheckValid() != nil || req.GetTimeout().AsDuration() < 0 {
			return nil, status.Error(codes.InvalidArgument, "timeout: a duration from 0 is wanted")
		}
		over, cancel = context.WithTimeout(over, req.GetTimeout().AsDuration())
		defer cancel()
	}
	v, svc, err := lookUp(ctx, s, (*state.State).FindService, req.GetRef())
	if err != nil {
		return nil, err
	}
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	soon, cancelSoon := context.WithTimeout(over, progressPause)
	defer cancelSoon()
	for {
		m, computed := serviceToProto(v)(svc), time.Now()
		st, _ := wire.ServiceStatusFromProto(m.GetStatus())
		isNews := !proto.Equal(m.GetStatus(), req.GetSeen())
		if isNews && req.GetSeen() != nil {
			over = soon
		}
		isDecided := release.Judge(svc, svc, st).Outcome != release.Waiting
		if isNews && isDecided || over.Err() != nil {
			return m, ctx.Err()
		}
		changed := s.b.Changed()
		if s.b.View() == v {
			select {
			case <-over.Done():
				return m, ctx.Err()
			case <-changed:
			}
		}
		pause := max(waitPause, time.Duration(s.waiting.Load())*pausePerCall)
		wake.Sleep(over, pause-time.Since(computed))
		v = s.b.View()
		now, ok := v.Service(svc.ID)
		if !ok || now.Removing {
			return nil, status.Errorf(codes.NotFound, "service %s was removed while the call waited for it", svc.Spec.Name)
		}
		svc = now
	}
}
