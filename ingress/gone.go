package ingress

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

const (
	// leastGone is the least time for which an address is refused. It outlasts the neighbour entries of its clients.
	leastGone = time.Minute
	// goneStep groups the ends of these times, because each end changes every sandbox of the network.
	goneStep = 10 * time.Second
)

// Gone has the addresses that have lately left the networks of a sandbox. New connections to them are refused, because
// clients rightly keep an address for a while, and would wait for a timeout.
type Gone struct {
	Addrs []netip.Addr
	// AtMost is longer than any address stays in Addrs.
	AtMost time.Duration
}

// Departures remembers the addresses of tasks and services that have left this node's networks. Only one goroutine may
// use it. The zero value is ready to use.
type Departures struct {
	last  *changes.Step
	keep  time.Duration
	until map[networkAddr]time.Time
	lists map[model.NetworkID][]netip.Addr // the keys of until, ordered
}

type networkAddr struct {
	network model.NetworkID
	addr    netip.Addr
}

// Step takes the next state. An address is forgotten when it is in use again, or when it has rested.
func (d *Departures) Step(to *changes.Step, now time.Time) {
	last := d.last
	d.last, d.keep = to, max(leastGone, to.Set.Cluster.AddressRest)
	if last == nil {
		d.until = map[networkAddr]time.Time{}
		return
	}
	was, is := last.Set, to.Set
	if c, ok := to.Since(last); ok {
		was, is = c.Was.Set, c.Is.Set
	}
	used, changed := addrsInUse(is), false
	for a := range addrsInUse(was) {
		if !used[a] && refusesGone(to.Set.Networks[a.network]) {
			d.until[a], changed = now.Add(d.keep+goneStep-now.Sub(now.Truncate(goneStep))), true
		}
	}
	maps.DeleteFunc(d.until, func(a networkAddr, until time.Time) bool {
		_, known := to.Set.Networks[a.network]
		over := used[a] || now.After(until) || !known
		changed = changed || over
		return over
	})
	if !changed {
		return
	}
	d.lists = map[model.NetworkID][]netip.Addr{}
	for a := range d.until {
		d.lists[a.network] = append(d.lists[a.network], a.addr)
	}
	for _, list := range d.lists {
		slices.SortFunc(list, netip.Addr.Compare)
	}
}

// On returns the addresses that have left these networks.
func (d *Departures) On(networks []model.NetworkID) Gone {
	g := Gone{AtMost: d.keep + 3*goneStep}
	for _, n := range networks {
		if g.Addrs == nil {
			g.Addrs = slices.Clip(d.lists[n])
		} else {
			g.Addrs = append(g.Addrs, d.lists[n]...)
		}
	}
	return g
}

// refusesGone reports whether clients learn a network's addresses by name, and only swarmnet gives them out.
func refusesGone(n model.Network) bool {
	return n.Allocated() && !driver.Of(n).Direct && n.HasNames()
}

func addrsInUse(set model.AssignmentSet) map[networkAddr]bool {
	out := make(map[networkAddr]bool, len(set.Endpoints))
	for _, ep := range set.Endpoints {
		for _, p := range ep.Addrs {
			out[networkAddr{ep.Network, p.Addr()}] = true
		}
	}
	for _, s := range set.Services {
		for _, v := range s.VIPs {
			out[networkAddr{v.Network, v.Addr}] = true
		}
	}
	return out
}
