package daemon

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/internal/rpc/relay"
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
	return m.connect(addr, roundtrip.Silence, nil)
}

// dialLasting is dial for a client's stream, which no other manager could continue. So it survives a gap, and takes a
// detour around a broken link.
func (m *member) dialLasting(addr string) (*grpc.ClientConn, error) {
	return m.connect(addr, lastingSilence, m.managers())
}

func lastingSilence(roundTrip time.Duration) time.Duration {
	return roundtrip.Gap + roundtrip.Grace(roundTrip)
}

// connect may take a detour through the managers at the addresses in via.
func (m *member) connect(addr string, silence func(roundTrip time.Duration) time.Duration, via []string,
) (*grpc.ClientConn, error) {
	wake.Up(m.dialed)
	addr = m.record().Addresses.route(m.local, addr)
	roundTrip := m.line.RoundTrip()
	dialer := relay.Dialer{
		Direct: func(ctx context.Context, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout+handshakes*roundTrip)
			defer cancel()
			return m.line.Dial(ctx, addr, silence)
		},
		Via: via, RoundTrip: roundTrip,
		Connect: func(addr string) (*grpc.ClientConn, error) { return m.connect(addr, silence, nil) },
	}
	connect := grpc.ConnectParams{MinConnectTimeout: busyTimeout + handshakes*roundTrip}
	connect.Backoff = backoff.Config{
		BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second,
	}
	// m.line enforces the real timeout.
	alive := keepalive.ClientParameters{Time: roundtrip.PingAfter, Timeout: time.Minute, PermitWithoutStream: true}
	return grpc.NewClient("passthrough:///"+addr, append(m.id.DialOptions(),
		grpc.WithContextDialer(dialer.Dial), grpc.WithConnectParams(connect), grpc.WithKeepaliveParams(alive))...)
}
