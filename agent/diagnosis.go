package agent

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/doctor/trace"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// nodeRPCTimeout limits the time for answering a manager, which waits for 10 s.
	nodeRPCTimeout = 8 * time.Second
	// maxDriftEvents is the maximum number of events in an answer.
	maxDriftEvents = 10
)

// answerTrace runs a trace for a manager.
func (a *Agent) answerTrace(ctx context.Context, q *pb.TraceRequest) (*pb.TraceResult, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeRPCTimeout)
	defer cancel()
	r := &pb.TraceResult{}
	// The manager has sent along an explanation for the case that this node does not know the target's name.
	explainUnknownName := func(string) string { return q.GetIfUnknown() }
	err := a.Trace(ctx, q.GetFrom(), q.GetTo(), explainUnknownName, func(s trace.Step) error {
		r.Steps = append(r.Steps, &pb.TraceStep{Step: s.Step, Verdict: string(s.Verdict), Found: s.Found, Why: s.Why})
		return nil
	})
	return r, err
}

// answerDrift returns the node's drift for a manager: the changes by other programs to our kernel objects, which the
// node has repaired. If requested, it waits for an event other than the newest that the caller has, for a limited time.
func (a *Agent) answerDrift(ctx context.Context, q *pb.DriftQuestion) *pb.NodeDrift {
	ctx, cancel := context.WithTimeout(ctx, nodeRPCTimeout)
	defer cancel()
	for {
		events, more := a.lastDrift()
		var newest *timestamppb.Timestamp
		if len(events) > 0 {
			newest = events[len(events)-1].GetAt()
		}
		if !q.GetWait() || !proto.Equal(newest, q.GetNewest()) || ctx.Err() != nil {
			return &pb.NodeDrift{Repaired: a.Repaired(), Events: events}
		}
		select {
		case <-ctx.Done():
		case <-more:
		}
	}
}

// lastDrift returns the last drift events, and a channel that is closed when there may be more.
func (a *Agent) lastDrift() (drift []*pb.Event, more <-chan struct{}) {
	if a.cfg.Local == nil {
		return nil, nil
	}
	const fromBeginning = 0
	events, _, more := a.cfg.Local.Events(fromBeginning)
	for _, e := range events {
		if e.Action == local.ActionDrift {
			drift = append(drift, &pb.Event{
				At: timestamppb.New(e.At), Kind: e.Kind, Action: e.Action,
				Id: e.ID, Name: e.Name, Actor: e.Actor, Detail: e.Detail, ExitCode: int32(e.ExitCode),
			})
		}
	}
	return drift[max(0, len(drift)-maxDriftEvents):], more
}
