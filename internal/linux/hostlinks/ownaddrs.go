package hostlinks

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// ownAddrsLifetime is how long OwnAddrs keeps what it has read.
const ownAddrsLifetime = 5 * time.Second

// OwnAddrs caches the host's addresses, for callers that ask often. The zero value is ready to use, also concurrently.
type OwnAddrs struct {
	mu     sync.Mutex
	addrs  []netip.Prefix
	readAt time.Time
}

// Contains reports whether an interface of the host has an address. If the addresses cannot be read, it uses the
// last ones.
func (o *OwnAddrs) Contains(a netip.Addr) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.readAt) > ownAddrsLifetime {
		o.readAt = time.Now()
		if addrs, err := readAddrs(); err == nil {
			o.addrs = addrs
		}
	}
	return slices.ContainsFunc(o.addrs, func(p netip.Prefix) bool { return p.Addr() == a.WithZone("") })
}

func readAddrs() ([]netip.Prefix, error) {
	host, err := nl.Open("")
	if err != nil {
		return nil, err
	}
	defer host.Close()
	const allLinks = 0
	return host.Addrs(allLinks)
}
