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

// These timeouts are for a LAN. On a slower path, each grows by handshakeRoundTrips times the round trip.
const (
	// tcpConnectTimeout limits the TCP handshake with a manager, so that a dial to a host that is gone fails soon.
	tcpConnectTimeout = 2 * time.Second
	// allHandshakesTimeout limits the handshakes of TCP, TLS and HTTP/2 together. It is much longer, because the last
	// two need the CPU of a manager that may be busy.
	allHandshakesTimeout = 12 * time.Second
)

// handshakeRoundTrips is the number of round trips of a new connection: one each for TCP, TLS and HTTP/2.
const handshakeRoundTrips = 3

// ackTimeoutFunc returns how long a connection may go without acknowledgements before it counts as broken, given the
// current round trip to the managers.
type ackTimeoutFunc = func(roundTrip time.Duration) time.Duration

// dial returns a connection to a manager that is authenticated as this node. It has the short timeout of a session, so
// it breaks soon if the manager vanishes.
func (m *member) dial(_ context.Context, addr string) (*grpc.ClientConn, error) {
	return m.newManagerConn(addr, roundtrip.Silence, nil)
}

// dialForClientStream returns a connection for a client's stream, such as a terminal. No other manager could continue
// that stream. So the connection has a longer timeout than that of dial, to survive a short outage. If the direct path
// is broken, it connects through another manager.
func (m *member) dialForClientStream(addr string) (*grpc.ClientConn, error) {
	return m.newManagerConn(addr, clientStreamTimeout, m.managerAddrs())
}

// clientStreamTimeout is the ackTimeoutFunc of dialForClientStream.
func clientStreamTimeout(roundTrip time.Duration) time.Duration {
	return roundtrip.Gap + roundtrip.Grace(roundTrip)
}

// newManagerConn returns a gRPC connection to the manager at addr. If that manager cannot be reached directly, one of
// the managers at detourVia may relay the connection.
func (m *member) newManagerConn(addr string, ackTimeout ackTimeoutFunc, detourVia []string) (*grpc.ClientConn, error) {
	wake.Up(m.dialed) // findManagers checks after each dial whether the node still lacks a session
	// Behind NAT, the node's own manager is dialed at its local address.
	addr = m.record().Addresses.managerDialAddr(m.boundAddrs, addr)
	roundTrip := m.rttMeter.RoundTrip()

	dialDirectly := func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, tcpConnectTimeout+handshakeRoundTrips*roundTrip)
		defer cancel()
		return m.rttMeter.Dial(ctx, addr, ackTimeout)
	}
	// The connection to a relaying manager takes no detour itself.
	connectToRelay := func(addr string) (*grpc.ClientConn, error) { return m.newManagerConn(addr, ackTimeout, nil) }
	dialer := relay.Dialer{Direct: dialDirectly, Via: detourVia, Connect: connectToRelay, RoundTrip: roundTrip}

	opts := append(m.id.DialOptions(),
		grpc.WithContextDialer(dialer.Dial),
		grpc.WithConnectParams(managerConnectParams(roundTrip)),
		grpc.WithKeepaliveParams(managerKeepalive()),
	)
	return grpc.NewClient("passthrough:///"+addr, opts...)
}

// managerConnectParams returns the timeout of one attempt to connect, and the back-off between attempts.
func managerConnectParams(roundTrip time.Duration) grpc.ConnectParams {
	return grpc.ConnectParams{
		MinConnectTimeout: allHandshakesTimeout + handshakeRoundTrips*roundTrip,
		Backoff: backoff.Config{
			BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second,
		},
	}
}

// managerKeepalive makes gRPC ping an idle connection. gRPC's timeout for the answer is long on purpose, because
// member.rttMeter enforces the real one.
func managerKeepalive() keepalive.ClientParameters {
	return keepalive.ClientParameters{Time: roundtrip.PingAfter, Timeout: time.Minute, PermitWithoutStream: true}
}
