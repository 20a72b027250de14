// Package records computes the names that sandboxes can resolve, and their addresses. It does not depend on the DNS
// protocol, which is in package dns.
package records

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// Records has the names of all networks of a node at one moment. It is immutable. The zero value has no names.
type Records struct {
	zones   map[model.NetworkID]*zone
	stopped map[model.NetworkID]*zone // see WithStopped
}

// zone has the names of a network. Keys are lower case.
type zone struct {
	suffix string // "." and the network's name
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
	// isStackKey is set for the key of a stack's service on that stack's own network.
	isStackKey bool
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

// Lookup resolves a name, which is lower case and has no final dot. NAME.NETWORK selects one of several networks that
// have NAME.
func (r *Records) Lookup(c Client, name string) (Answer, bool) {
	m := r.resolve(c, name)
	if m.entry == nil {
		return Answer{}, false
	}
	return Answer{Addrs: m.addrs, Rotate: m.rotate}, true
}

// Own returns the addresses of a task if name is a name of its service, and the service has no usable task. A health
// check that connects to this name could otherwise never pass, because only healthy tasks are usable.
func (r *Records) Own(c Client, task model.TaskID, name string) (Answer, bool) {
	self, usable := r.inService(c, task, name)
	if self == nil || len(usable.addrs) > 0 {
		return Answer{}, false
	}
	return Answer{Addrs: self.addrs}, true
}

// Self returns the addresses of a task if name is a name of its service. A program can bind to these addresses, but
// not to a virtual IP.
func (r *Records) Self(c Client, task model.TaskID, name string) (Answer, bool) {
	self, _ := r.inService(c, task, name)
	if self == nil {
		return Answer{}, false
	}
	return Answer{Addrs: self.addrs}, true
}

// inService returns the entries of a task and of its service's usable tasks, or nil unless the service has the name.
func (r *Records) inService(c Client, task model.TaskID, name string) (self, usable *entry) {
	tasks := r.resolve(c, "tasks."+name)
	if tasks.entry == nil {
		return nil, nil
	}
	self = tasks.zone.find(model.ShortID(task))
	if self == nil || self.from != tasks.from {
		return nil, nil
	}
	return self, tasks.entry
}

// Reverse returns the name of an address for a sandbox on the given networks. It has the form NAME.NETWORK, without a
// final dot.
func (r *Records) Reverse(networks []model.NetworkID, addr netip.Addr) (string, bool) {
	for _, id := range networks {
		if z := r.zones[id]; z != nil {
			if name, ok := z.findAddr(addr.Unmap()); ok {
				return name + z.suffix, true
			}
		}
	}
	return "", false
}

func newZone(n model.Network) *zone {
	return &zone{
		suffix: "." + strings.ToLower(n.Spec.Name),
		names:  map[string]*entry{}, byAddr: map[netip.Addr]string{},
	}
}

// claimant is the service or container that has a name.
type claimant struct {
	owner      changes.Owner
	deployment string
}

// keys returns the keys of one of its names, which begins with its rank.
func (c claimant) keys(name string) []string {
	name = strings.ToLower(name)
	if c.deployment == "" {
		return []string{name}
	}
	return []string{name, ownKey(c.deployment) + name}
}

// add adds a name, possibly without an address. If the name exists, the addresses are added to it.
func (z *zone) add(by claimant, name string, rotate bool, addrs ...netip.Addr) {
	for _, key := range by.keys(name) {
		z.addKey(by.owner, key, rotate, addrs)
	}
}

func (z *zone) addKey(from changes.Owner, name string, rotate bool, addrs []netip.Addr) {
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
