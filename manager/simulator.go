package manager

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
)

// A Simulator stands in for the network, the clock and the scheduler of a manager's host, and watches its decisions.
// e2e/simulation has the only one.
type Simulator interface {
	// Serve answers the calls to an API until ctx ends.
	Serve(ctx context.Context, api API)
	// DialOptions come last in the options of each connection, and take over its calls.
	DialOptions() []grpc.DialOption
	ReadClock() logclock.Reading
	ConfigureRaft(*raftnode.Config)
	// AwaitTurn returns when an encoded batch may be proposed, or ctx has ended.
	AwaitTurn(ctx context.Context, batch []byte)

	// Planned is called with each plan before it is proposed, and Applied with each entry of the log.
	Planned(view *state.State, now time.Time, plan []state.Command)
	Applied(index uint64, b state.Batch, results []state.Result, changes []state.Change)
}

// API is what a manager serves, without a transport.
type API struct {
	Register func(grpc.ServiceRegistrar)
	// Each call passes these guards in their order, and a unary one then Manager.ServeOnce.
	Unary  []grpc.UnaryServerInterceptor
	Stream []grpc.StreamServerInterceptor
}
