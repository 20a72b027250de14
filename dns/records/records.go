// Package records computes the names that sandboxes can resolve, and their addresses. It does not depend on the DNS
// protocol, which is in package dns.
package records

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/network/dnsnames"
	"github.com/swarmnet/swarmnet/internal/spec/changes"
)

// Records has the names of all networks of a node at one moment. It is immutable. The zero value has no names.
type Records struct {
	zones map[swarmnet.NetworkID]*zone
}

// zone has the names of a network. Keys are lower case.
type zone struct {
	suffix string // "." and the network's name
	stack  string // that has created the network, if any
	names  map[string]*entry
	byAddr map[netip.Addr]string
	// Changes since the maps above were built. Several zones share those maps. A nil entry or an empty name means
	// that the name was removed.
	newer       map[string]*entry
	newerByAddr map[netip.Addr]string
}

type entry struct {
	addrs  []netip.Addr
	rotate bool
	from   changes.Owner // the service that has the name
	shared bool          // other services have it, too
	offers []portOffer   // of those that publish ports
}

// find returns the entry of a name, or nil.
func (z *zone) find(name string) *entry {
	if e, ok := z.newer[name]; ok {
		return e
	}
	return z.names[name]
}

func (z *zone) findAddr(addr netip.Addr) (name string, ok bool) {
	name, ok = z.newerByAddr[addr]
	if !ok {
		name = z.byAddr[addr]
	}
	return name, name != ""
}

// Answer is the result for a known name. It may have no address, or none of the requested family.
type Answer struct {
	Addrs []netip.Addr // must not be modified
	// Rotate asks for a random order. Clients use the first address, so this balances them.
	Rotate bool
}

// Lookup resolves a name for a sandbox on the given networks. The first network that has the name takes precedence.
// The name is lower case, without a final dot. NAME.NETWORK selects one of several networks that have NAME.
func (r *Records) Lookup(networks []swarmnet.NetworkID, name string) (Answer, bool) {
	if a, ok := r.lookup(networks, r.keyOf(networks, name)); ok {
		return a, true
	}
	return r.lookup(networks, hostKey+name)
}

func (r *Records) lookup(networks []swarmnet.NetworkID, name string) (Answer, bool) {
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if e := z.find(name); e != nil {
				return Answer{Addrs: e.addrs, Rotate: e.rotate}, true
			}
		}
	}
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if bare, ok := strings.CutSuffix(name, z.suffix); ok {
				if e := z.find(bare); e != nil {
					return Answer{Addrs: e.addrs, Rotate: e.rotate}, true
				}
			}
		}
	}
	return Answer{}, false
}

// Own returns the addresses of a task if name is a name of its service, and the service has no usable task. A health
// check that connects to this name could otherwise never pass, because only healthy tasks are usable.
func (r *Records) Own(networks []swarmnet.NetworkID, task swarmnet.TaskID, name string) (Answer, bool) {
	self, usable := r.inService(networks, task, name)
	if self == nil || len(usable.addrs) > 0 {
		return Answer{}, false
	}
	return Answer{Addrs: self.addrs}, true
}

// Self returns the addresses of a task if name is a name of its service. A program can bind to these addresses, but
// not to a virtual IP.
func (r *Records) Self(networks []swarmnet.NetworkID, task swarmnet.TaskID, name string) (Answer, bool) {
	self, _ := r.inService(networks, task, name)
	if self == nil {
		return Answer{}, false
	}
	return Answer{Addrs: self.addrs}, true
}

// inService returns the entries of a task and of its service's usable tasks, or nil unless the service has the name.
func (r *Records) inService(networks []swarmnet.NetworkID, task swarmnet.TaskID, name string) (self, usable *entry) {
	tasks := r.keyOf(networks, "tasks."+name)
	for _, id := range networks {
		z := r.zones[id]
		if z == nil {
			continue
		}
		if usable := z.find(strings.TrimSuffix(tasks, z.suffix)); usable != nil {
			self := z.find(swarmnet.ShortID(task))
			if self == nil || self.from != usable.from {
				break
			}
			return self, usable
		}
	}
	return nil, nil
}

// Reverse returns the name of an address for a sandbox on the given networks. It has the form NAME.NETWORK, without a
// final dot.
func (r *Records) Reverse(networks []swarmnet.NetworkID, addr netip.Addr) (string, bool) {
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if name, ok := z.findAddr(addr.Unmap()); ok {
				return name + z.suffix, true
			}
		}
	}
	return "", false
}

func newZone(n swarmnet.Network) *zone {
	return &zone{
		suffix: "." + strings.ToLower(n.Spec.Name), stack: n.Spec.Labels[dnsnames.LabelStack],
		names: map[string]*entry{}, byAddr: map[netip.Addr]string{},
	}
}

// add adds a name of a service, possibly without an address. If the name exists, the addresses are added to it.
func (z *zone) add(from changes.Owner, name string, rotate bool, addrs ...netip.Addr) {
	if name == "" {
		return
	}
	name = strings.ToLower(name)
	e := z.names[name]
	if e == nil {
		e = &entry{from: from}
		z.names[name] = e
	}
	e.shared = e.shared || e.from != from
	e.rotate = e.rotate || rotate || len(e.addrs) > 0
	for _, a := range addrs {
		if a.IsValid() {
			e.addrs = append(e.addrs, a)
		}
	}
}

// sort sorts the addresses and the servers of each name, and removes duplicates.
func (z *zone) sort() {
	for _, e := range z.names {
		slices.SortFunc(e.addrs, netip.Addr.Compare)
		e.addrs = slices.Compact(e.addrs)
		for i, o := range e.offers {
			slices.Sort(o.hosts)
			e.offers[i].hosts = slices.Compact(o.hosts)
		}
	}
}

func (z *zone) reverse(name string, addrs ...netip.Addr) {
	for _, a := range addrs {
		if _, taken := z.byAddr[a]; !taken && a.IsValid() {
			z.byAddr[a] = strings.ToLower(name)
		}
	}
}
