package relay

import (
	"context"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// headStart is the time for a direct connection on a LAN, before the detours begin.
	headStart = 300 * time.Millisecond
	// detourTimeout limits the setup of a detour on a LAN, and detourTrips is the number of its round trips.
	detourTimeout = time.Second
	detourTrips   = 4
)

// Dialer connects to a manager directly, or else through another manager: see DESIGN.md.
type Dialer struct {
	Direct func(ctx context.Context, addr string) (net.Conn, error)
	// Via has the addresses of the managers that may carry the connection, and Connect calls them without a detour.
	Via     []string
	Connect func(addr string) (*grpc.ClientConn, error)
	// RoundTrip is the round trip to the managers, or 0 on a LAN.
	RoundTrip time.Duration
}

// Dial returns the first connection that succeeds. If all fail, it returns the error of the direct connection.
func (d Dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	via := slices.DeleteFunc(slices.Clone(d.Via), func(other string) bool { return other == addr })
	if len(via) == 0 {
		return d.Direct(ctx, addr)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan net.Conn) // nil for a failure
	offer := func(conn net.Conn) {
		select {
		case results <- conn:
		case <-ctx.Done():
			if conn != nil {
				conn.Close()
			}
		}
	}
	ahead, beginDetours := lag.WithTimeout(ctx, headStart+d.RoundTrip)
	defer beginDetours()
	var directErr error
	go func() {
		conn, err := d.Direct(ctx, addr)
		if err != nil {
			conn, directErr = nil, err
			beginDetours()
		}
		offer(conn)
	}()
	for _, other := range via {
		go func() {
			<-ahead.Done()
			offer(d.through(ctx, other, addr))
		}()
	}
	for range 1 + len(via) {
		select {
		case conn := <-results:
			if conn != nil {
				cancel() // before beginDetours, so that no detour begins
				return conn, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, directErr
}

// through returns a connection that the manager at via carries, or nil. It lasts until Close, even if ctx ends.
func (d Dialer) through(ctx context.Context, via, addr string) net.Conn {
	if ctx.Err() != nil {
		return nil
	}
	manager, err := d.Connect(via)
	if err != nil {
		return nil
	}
	end := func() { manager.Close() }
	setup, cancel := lag.WithTimeout(ctx, detourTimeout+detourTrips*d.RoundTrip)
	defer cancel()
	keep := context.AfterFunc(setup, end)
	s, err := pb.NewRelayClient(manager).Detour(context.WithoutCancel(ctx))
	if err == nil {
		_, err = Greet(s, addr)
	}
	if !keep() || err != nil {
		end()
		return nil
	}
	return newConn(s, end)
}
