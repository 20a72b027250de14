package dispatcher

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// connection is the TCP connection of a session, with the timeouts that follow its round-trip time.
type connection struct {
	tcp          net.Conn      // nil if it is not TCP
	minRoundTrip time.Duration // timeouts allow for this round trip, even if the measured one is shorter
	timeout      time.Duration // as last set: the time without TCP acknowledgements that breaks the connection
}

// newConnection returns the connection of a gRPC call, and records its round-trip time in the node's description.
func newConnection(ctx context.Context, d *model.NodeDescription) connection {
	var c connection
	if p, ok := peer.FromContext(ctx); ok {
		info, _ := p.AuthInfo.(ca.AuthInfo)
		c.tcp = info.Conn()
	}
	d.RoundTrip = roundtrip.Least(c.tcp)
	// This is the floor for that kind of node, without the measured time: a second if it is outbound-only, else 0.
	c.minRoundTrip = model.NodeDescription{OutboundOnly: d.OutboundOnly}.ExpectedRoundTrip()
	return c
}

// adaptToRoundTrip adapts the connection's timeout to the current round-trip time, so that a large message to a
// vanished node cannot block its session. It returns the extra time that the node's next message may take.
func (c *connection) adaptToRoundTrip() time.Duration {
	roundTrip := max(c.minRoundTrip, roundtrip.Current(c.tcp))
	if timeout := roundtrip.Silence(roundTrip); timeout != c.timeout {
		roundtrip.LimitSilence(c.tcp, timeout)
		c.timeout = timeout
	}
	return roundtrip.Grace(roundTrip)
}

// roundTripCheckInterval is the interval at which a session checks the round trip in its node's description.
const roundTripCheckInterval = 2 * time.Second

// keepRoundTripCorrected proposes the node's description again whenever the measured round-trip time has fallen to half
// of the recorded one or less. This happens if the connection was slow when the session began.
func (ss *session) keepRoundTripCorrected(ctx context.Context) error {
	open := ss.openCommand
	open.NewEpoch, open.HasVolumes = false, false // the agent has not restarted, and sends no new list of volumes
	for open.Description.RoundTrip > 0 && wake.Sleep(ctx, pulse.In(roundTripCheckInterval)) {
		least := roundtrip.Least(ss.conn.tcp)
		if least > open.Description.RoundTrip/2 {
			continue
		}
		corrected := open
		corrected.Description.RoundTrip = least
		if _, err := openSession(ctx, ss.server.cfg, corrected); err == nil {
			open = corrected
		}
	}
	return nil
}
