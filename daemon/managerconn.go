package daemon

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// connectTimeout limits the TCP handshake with a manager on a LAN, so that a host that is gone fails soon.
	connectTimeout = 2 * time.Second
	// busyTimeout limits all handshakes together. The later ones need the CPU of a manager that may be busy.
	busyTimeout = 12 * time.Second
	// handshakes is the number of their round trips: for TCP, TLS and HTTP/2.
	handshakes = 3
)

// dial returns a connection to a manager that is authenticated as this node. It breaks soon if the manager vanishes.
func (m *member) dial(_ context.Context, addr string) (*grpc.ClientConn, error) {
	return m.connect(addr, roundtrip.Silence)
}

// dialLasting is dial for a client's stream, which no other manager could continue. So it survives a gap.
func (m *member) dialLasting(addr string) (*grpc.ClientConn, error) {
	return m.connect(addr, func(d time.Duration) time.Duration { return roundtrip.Gap + roundtrip.Grace(d) })
}

func (m *member) connect(addr string, silence func(roundTrip time.Duration) time.Duration) (*grpc.ClientConn, error) {
	wake.Up(m.dialed)
	addr = m.record().Addresses.route(m.local, addr)
	roundTrip := m.line.RoundTrip()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout+handshakes*roundTrip)
		defer cancel()
		return m.line.Dial(ctx, addr, silence)
	}
	connect := grpc.ConnectParams{MinConnectTimeout: busyTimeout + handshakes*roundTrip}
	connect.Backoff = backoff.Config{
		BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second,
	}
	// m.line enforces the real timeout.
	alive := keepalive.ClientParameters{Time: roundtrip.PingAfter, Timeout: time.Minute, PermitWithoutStream: true}
	return grpc.NewClient("passthrough:///"+addr, append(m.id.DialOptions(),
		grpc.WithContextDialer(dial), grpc.WithConnectParams(connect), grpc.WithKeepaliveParams(alive))...)
}
