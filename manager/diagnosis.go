package manager

import (
	"context"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// driftPause is the minimum time between two questions to a node.
	driftPause = 250 * time.Millisecond
	// driftRetry is the interval at which new nodes are noticed, and at which a failed question is repeated.
	driftRetry = time.Second
)

// DiagnosisServer returns the API for data that only the nodes have. The daemon also serves it on the local socket.
func (m *Manager) DiagnosisServer() pb.DiagnosisServer { return diagnosisServer{m: m} }

type diagnosisServer struct {
	pb.UnimplementedDiagnosisServer
	m *Manager
}

func (s diagnosisServer) WatchDrift(_ *pb.WatchDriftRequest, stream pb.Diagnosis_WatchDriftServer) error {
	ask, done := s.m.askNodes()
	defer done()
	followers, ctx := panics.WithContext(stream.Context())
	defer followers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, followed := make(chan *pb.NodeDrift), map[model.NodeID]bool{}
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case d := <-changes:
			if err := stream.Send(d); err != nil {
				return err
			}
		case <-look.C:
			look.Reset(driftRetry)
			for n := range s.m.View().Nodes() {
				if !followed[n.ID] {
					followed[n.ID] = true
					followers.Go(func() error { s.followDrift(ctx, ask, n.ID, changes); return nil })
				}
			}
		}
	}
}

// followDrift sends the drift of a node whenever it has changed, until ctx ends or the node is removed.
func (s diagnosisServer) followDrift(ctx context.Context, ask askFunc, id model.NodeID, to chan<- *pb.NodeDrift) {
	var last *pb.NodeDrift
	for ctx.Err() == nil {
		n, ok := s.m.View().Node(id)
		if !ok {
			return
		}
		if n.Status.State != model.NodeReady {
			wait(ctx, nil, driftRetry)
			continue
		}
		q := &pb.DriftQuestion{Wait: last != nil && last.GetError() == ""}
		if events := last.GetEvents(); len(events) > 0 {
			q.Newest = events[len(events)-1].GetAt()
		}
		a, err := ask(ctx, n, &pb.Question{What: &pb.Question_Drift{Drift: q}})
		now := &pb.NodeDrift{Node: string(id), Repaired: a.GetDrift().GetRepaired(), Events: a.GetDrift().GetEvents()}
		pause := driftPause
		if err != nil {
			now.Repaired, now.Events = last.GetRepaired(), last.GetEvents()
			now.Error, pause = status.Convert(err).Message(), driftRetry
		}
		if !proto.Equal(now, last) {
			select {
			case to <- now:
			case <-ctx.Done():
			}
		}
		last = now
		wait(ctx, nil, pause)
	}
}
