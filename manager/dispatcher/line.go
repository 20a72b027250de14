package dispatcher

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ca"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// line is the connection of a session.
type line struct {
	conn     net.Conn      // nil if it is not TCP
	expected time.Duration // even if the round trip is shorter now
	limited  time.Duration // the connection's limit of silence
}

// newLine returns the line of a call, and enters its round trip into the node's description.
func newLine(ctx context.Context, d *swarmnet.NodeDescription) line {
	var l line
	if p, ok := peer.FromContext(ctx); ok {
		info, _ := p.AuthInfo.(ca.AuthInfo)
		l.conn = info.Conn()
	}
	d.RoundTrip = roundtrip.Least(l.conn)
	l.expected = swarmnet.NodeDescription{OutboundOnly: d.OutboundOnly}.ExpectedRoundTrip()
	return l
}

// follow returns the grace for the next message of the node. It also adapts the connection's limit of silence, so that
// a large message to a vanished node cannot block its session.
func (l *line) follow() time.Duration {
	roundTrip := max(l.expected, roundtrip.Current(l.conn))
	if limit := roundtrip.Silence(roundTrip); limit != l.limited {
		roundtrip.LimitSilence(l.conn, limit)
		l.limited = limit
	}
	return roundtrip.Grace(roundTrip)
}

// correctEvery is the interval at which a session checks the round trip in its node's description.
const correctEvery = 2 * time.Second

// correctRoundTrip describes the node again if the session has begun in a slow moment of its line.
func (ss *session) correctRoundTrip(ctx context.Context) error {
	open := ss.opened
	open.NewEpoch, open.HasVolumes = false, false
	for open.Description.RoundTrip > 0 && wake.Sleep(ctx, pulse.In(correctEvery)) {
		least := roundtrip.Least(ss.line.conn)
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
