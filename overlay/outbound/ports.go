package outbound

import "time"

// A router can keep translating a UDP flow wrongly, for example to the address that it had before it reconnected. Each
// packet renews that entry. So if the managers answer over TCP and a public node does not over UDP, the node sends from
// a spare port for a while. Its peers follow, because WireGuard answers to the latest source.

const (
	// The spare ports lie above the ephemeral ones of Linux.
	firstSpare, spares = 61820, 8
	// stuckAfter is the time without answers after which the first spare port is tried. It doubles for each further
	// one, because a firewall may be the cause.
	stuckAfter, longestStuck = 8 * time.Second, time.Hour
	// spareFor is longer than routers remember a UDP flow. Neighbours on the LAN only know the usual port.
	spareFor = 10 * time.Minute
)

// IsSparePort reports whether an outbound-only node may use a port in place of the cluster's.
func IsSparePort(port int) bool { return firstSpare <= port && port < firstSpare+spares }

// portChooser chooses the source port.
type portChooser struct {
	stuckSince time.Time
	patience   time.Duration
	spareSince time.Time
	tried      int
}

// step returns the port to change to, or 0.
func (c *portChooser) step(in Input, stuck bool) uint16 {
	if !stuck {
		c.stuckSince = time.Time{}
		c.patience = stuckAfter
	} else if c.stuckSince.IsZero() {
		c.stuckSince = in.Now
	}
	onSpare := in.Have.Port != in.Self.Endpoint.Port() && IsSparePort(int(in.Have.Port))
	if !onSpare || c.spareSince.IsZero() {
		c.spareSince = in.Now
	}
	switch patience := max(c.patience, stuckAfter); {
	case stuck && in.Now.Sub(c.stuckSince) >= patience:
		c.stuckSince = in.Now
		c.spareSince = in.Now
		c.patience = min(2*patience, longestStuck)
		c.tried++
		return uint16(firstSpare + c.tried%spares)
	case onSpare && in.Now.Sub(c.spareSince) >= spareFor:
		return in.Self.Endpoint.Port()
	}
	return 0
}
