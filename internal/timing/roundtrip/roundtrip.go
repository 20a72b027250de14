// Package roundtrip lets timeouts follow the round trip of a line. The kernel measures it on each TCP connection. On a
// LAN it counts as 0, so no timeout changes.
package roundtrip

import (
	"net"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// harmless is the round trip up to which all timeouts have enough margin. Delayed acknowledgements stay below it.
	harmless = 150 * time.Millisecond
	// precision hides small differences between two measurements.
	precision = 50 * time.Millisecond
	// lanSilence is the time for which a session on a LAN may lack acknowledgements.
	lanSilence = 3 * time.Second
)

// Gap is the time without acknowledgements after which a terminal, a forwarded port or a transfer ends. It includes
// TCP's sixth retransmission, which a LAN has after 13 s.
const Gap = 15 * time.Second

// Grace returns the additional silence that a lost packet causes: the queue fills, the sender waits for its timeout,
// and the second packet queues again.
func Grace(roundTrip time.Duration) time.Duration { return 3 * roundTrip }

// Silence returns the time without acknowledgements after which a session's connection counts as broken.
func Silence(roundTrip time.Duration) time.Duration { return lanSilence + Grace(roundTrip) }

// Least returns the shortest round trip that a connection has had lately. A busy host does not affect it.
func Least(conn net.Conn) time.Duration {
	s, _ := sampleOf(conn) // without a sample, it is 0
	return notable(s.least)
}

// Current returns the round trip that a connection has now, including its variation.
func Current(conn net.Conn) time.Duration {
	s, _ := sampleOf(conn)
	return notable(s.current)
}

type sample struct {
	least, current time.Duration
	sinceData      time.Duration // since the last data from the peer
}

func notable(d time.Duration) time.Duration {
	if d < harmless {
		return 0
	}
	return min(d.Round(precision), model.MaxRoundTrip)
}
