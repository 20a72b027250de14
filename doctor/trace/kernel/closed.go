package kernel

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/doctor/synprobe"
)

// synTimeout is the part of dialTimeout in which a SYN probe must be answered.
const synTimeout = 300 * time.Millisecond

// isClosed reports whether a SYN probe from the current namespace gets a reset. A server counts the SYN of a real
// connection as an accepted flow even if nothing listens, but does not count a probe. All other outcomes are left to a
// real connection.
func isClosed(ctx context.Context, to netip.AddrPort) bool {
	c, err := new(net.Dialer).DialContext(ctx, "ip:6", to.Addr().String()) // a raw socket for TCP
	if err != nil {
		return false
	}
	defer c.Close()
	raw, series := c.(*net.IPConn), synprobe.Series(rand.Uint32())
	from := addrOf(raw.LocalAddr().(*net.IPAddr).IP)
	if _, err := raw.Write(series.Segment(0, from, to)); err != nil {
		return false
	}
	segment := make([]byte, 256)
	for err := raw.SetReadDeadline(time.Now().Add(synTimeout)); err == nil; {
		var n int
		n, _, err = raw.ReadFromIP(segment) // unlike Read, it strips the header of IPv4
		if isAnswer, isReset := series.AnswersFirst(segment[:n]); isAnswer {
			return isReset
		}
	}
	return false
}
