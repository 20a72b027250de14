package simulation

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
)

// leaderBackend lets the real admin API work on the simulated log. It commits at once, so a call takes no time.
type leaderBackend struct {
	controlapi.Backend
	g *group
}

func (b leaderBackend) View() *state.State              { return b.g.truth() }
func (b leaderBackend) Linearize(context.Context) error { return nil }
func (b leaderBackend) Changed() <-chan struct{}        { return nil }
func (b leaderBackend) Leaderless() time.Duration       { return 0 }

func (b leaderBackend) Propose(_ context.Context, _ string, cmds ...state.Command) ([]state.Result, error) {
	defer b.g.catchUp()
	return b.g.commit(cmds), nil
}

// api returns the admin API, which needs a leader, and a context from which it derives reproducible ids.
func (s *schedule) api() (*controlapi.Server, context.Context) {
	ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs("swarmnet-request-id", s.id("request")))
	return controlapi.New(leaderBackend{g: s.group}), ctx
}
