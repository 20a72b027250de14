package floating

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Share is the number of ARP frames in a second up to which a kind of frame is sent. By default, Cisco's ARP inspection
// shuts a port above 15. The rest is left to the kernel.
type Share int

const (
	routine  Share = 5  // heartbeats and witnesses
	Checking Share = 6  // probes for commands
	asking   Share = 8  // probes of candidates
	urgent   Share = 10 // announcements and dismissals
)

const (
	// budgetWindow is longer than a second, because a frame waits until the kernel is changed.
	budgetWindow = 1100 * time.Millisecond
	// askGap is the least time between two probes of candidates. Other nodes hear of a probe in that time.
	askGap = askEvery / 2
)

// Budget limits the ARP frames of a host. All links share it, because several may be on one port of a switch. A nil
// Budget has no limit. It is safe for concurrent use.
type Budget struct {
	mu      sync.Mutex
	spent   []time.Time
	askedAt time.Time
}

// Spend reports whether n frames may be sent now, and counts them if so.
func (b *Budget) Spend(now time.Time, n int, s Share) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = slices.DeleteFunc(b.spent, func(t time.Time) bool { return now.Sub(t) >= budgetWindow })
	if len(b.spent)+n > int(s) || s == asking && now.Sub(b.askedAt) < askGap {
		return false
	}
	if s == asking {
		b.askedAt = now
	}
	b.spent = append(b.spent, slices.Repeat([]time.Time{now}, n)...)
	return true
}

// overhear counts the probe of another candidate, because a single holder's kernel may answer those of all.
func (b *Budget) overhear(now time.Time) {
	if b != nil && b.Spend(now, 1, urgent) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.askedAt = now
	}
}

// UsesARP reports whether frames about some addresses need the budget.
func UsesARP(ips []netip.Addr) bool { return slices.ContainsFunc(ips, netip.Addr.Is4) }

// pace returns the time between the regular probes of an address. Their total does not grow with the addresses.
func (in *Input) pace() time.Duration { return time.Duration(max(1, in.Sharers)) * beatEvery }
