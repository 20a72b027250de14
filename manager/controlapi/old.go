package controlapi

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// ElectionTime is the time that connected managers need at most to elect a leader. If there is still no leader after
// it, an outdated answer is sent without further delay.
const ElectionTime = 3 * time.Second

// read returns a state that contains every change acknowledged before the call. Without a quorum it returns the state
// of this manager, if the caller accepts an outdated one.
func (s *Server) read(ctx context.Context) (*state.State, error) {
	v := s.b.View()
	_, has := v.Cluster()
	old := has && wire.AcceptsOld(ctx)
	if old && s.b.Leaderless() > ElectionTime {
		return v, wire.MarkOld(ctx, s.b.AsOf())
	}
	err := s.b.Linearize(ctx)
	if old && status.Code(err) == codes.Unavailable && s.b.Leaderless() > 0 {
		return v, wire.MarkOld(ctx, s.b.AsOf())
	}
	if err != nil {
		return nil, err
	}
	return s.b.View(), nil
}
