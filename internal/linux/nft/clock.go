package nft

import (
	"sync"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Clocks detect whether another program has changed tables. Each of our transactions names the generation that it
// expects. So all users of the same Clocks can skip that generation, and the tables that they have seen are still in
// place. The zero value is ready to use, and safe for concurrent use.
type Clocks struct {
	mu    sync.Mutex
	by    map[uint64]*clock // by the cookie of the namespace
	epoch uint64            // the last epoch that was assigned
	kept  map[netns.ID]kept // open connections, one for each namespace
	turns sync.Map          // a *sync.Mutex for each netns.ID of With
}

// clock is the state of one namespace. No other program has changed anything between two generations with the same
// epoch.
type clock struct {
	gen   uint32
	epoch uint64
}

// maxClocks bounds the number of namespaces, because some may no longer exist. If it is exceeded, all are dropped,
// and each costs one dump.
const maxClocks = 4096

// seen records the current generation of a namespace and returns its epoch.
func (c *Clocks) seen(cookie uint64, gen uint32) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.by[cookie]
	if k == nil {
		if c.by == nil || len(c.by) >= maxClocks {
			c.by = map[uint64]*clock{}
		}
		k = &clock{}
		c.by[cookie] = k
	}
	if k.epoch == 0 || k.gen != gen {
		c.epoch++
		k.gen, k.epoch = gen, c.epoch
	}
	return k.epoch
}

// stepped records that our own transactions led from one generation to another, without others in between.
func (c *Clocks) stepped(cookie uint64, from, to uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.by[cookie]; k != nil && k.gen == from {
		k.gen = to
	}
}
