// Package policy computes the clients that the tasks of a service accept. It is pure, and package overlay/policy/kernel applies
// the result in each task's sandbox. All ways to a task end there, so no balancer and no other node takes part.
package policy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// Policy is the parsed ServiceSpec.AllowFrom.
type Policy struct {
	services map[model.Source]bool
	ranges   []netip.Prefix
}

// Of returns the policy of a service that has one. A source that this version cannot parse allows nothing.
func Of(spec model.ServiceSpec) Policy {
	p := Policy{services: map[model.Source]bool{model.ServiceSource(spec.PolicyName()): true}}
	for _, text := range spec.AllowFrom {
		switch s, err := model.ParseSource(text); {
		case err != nil:
		case s.Range.IsValid():
			p.ranges = append(p.ranges, s.Range)
		default:
			p.services[s] = true
		}
	}
	return p
}

// Names reports whether the policy allows the tasks of a service.
func (p Policy) Names(service model.Source) bool { return p.services[service] }

// Contains reports whether one of the policy's ranges has an address.
func (p Policy) Contains(a netip.Addr) bool { return p.Covers(netip.PrefixFrom(a, a.BitLen())) }

// Covers reports whether one of the policy's ranges has all addresses of q.
func (p Policy) Covers(q netip.Prefix) bool {
	return slices.ContainsFunc(p.ranges, func(r netip.Prefix) bool {
		return r.Bits() <= q.Bits() && r.Contains(q.Addr())
	})
}

// ServiceOf returns the service of an endpoint, or the zero Source. The set lacks a service that is on none of its
// networks, although old tasks may still be on them.
func ServiceOf(set model.AssignmentSet, ep model.PeerEndpoint) model.Source {
	if ep.Service == "" {
		return model.Source{}
	}
	if s, ok := set.Services[ep.Service]; ok {
		return model.ServiceSource(s.Spec.PolicyName())
	}
	name, _, _ := strings.Cut(ep.TaskName, ".")
	return model.ServiceSource(name)
}

// Filter has the clients that one sandbox accepts. A nil Filter accepts all.
type Filter struct {
	// Peers are the allowed tasks on the sandbox's networks, ordered by address.
	Peers  []Peer
	Ranges []netip.Prefix
	// Except are addresses within Ranges that are not allowed, ordered. See Policy.except.
	Except []netip.Addr
	// Undecided means that the policy is not known yet. Connections that exist go on, and new ones must wait.
	Undecided bool
}

// Peer is an allowed task. Its MAC tells it from a client outside, or another sandbox, that sends from its address.
type Peer struct {
	MAC  model.MAC
	Addr netip.Addr
}

// Equal reports whether two filters are equal. Both may be nil.
func (f *Filter) Equal(g *Filter) bool {
	if f == g || f == nil || g == nil {
		return f == g
	}
	a, b := *f, *g
	sameLists := slices.Equal(a.Peers, b.Peers) && slices.Equal(a.Ranges, b.Ranges) && slices.Equal(a.Except, b.Except)
	a.Peers, a.Ranges, a.Except = nil, nil, nil
	b.Peers, b.Ranges, b.Except = nil, nil, nil
	return sameLists && ordered.EqualFields(&a, &b)
}

// Filters computes the filters of sandboxes from one assignment set. It reads the set's endpoints once, and only if a
// sandbox has a policy.
type Filters struct {
	Set   model.AssignmentSet
	peers map[members][]Peer
}

// members stands for the tasks of a service on a network.
type members struct {
	service model.Source
	network model.NetworkID
}

// For returns the filter for a task of a service. own are the task's endpoints.
func (fs *Filters) For(service model.ServiceID, own []model.PeerEndpoint) *Filter {
	spec := fs.Set.Services[service].Spec
	if !spec.HasPolicy() {
		return nil
	}
	fs.index()
	p := Of(spec)
	f := &Filter{Ranges: slices.Concat(p.ranges, p.loopback()), Except: p.except(fs.Set, own)}
	for name := range p.services {
		for _, ep := range own {
			f.Peers = append(f.Peers, fs.peers[members{name, ep.Network}]...)
		}
	}
	slices.SortFunc(f.Peers, func(a, b Peer) int { return a.Addr.Compare(b.Addr) })
	return f
}

// index includes tasks that have not started yet, so that they are allowed before their first connection.
func (fs *Filters) index() {
	if fs.peers != nil {
		return
	}
	fs.peers = map[members][]Peer{}
	for _, ep := range fs.Set.Endpoints {
		key := members{ServiceOf(fs.Set, ep), ep.Network}
		for _, a := range ep.Addrs {
			fs.peers[key] = append(fs.peers[key], Peer{ep.MAC, a.Addr()})
		}
	}
}

// loopback returns the addresses that tasks see in place of 127.0.0.1 and ::1, if the policy allows these.
func (p Policy) loopback() (out []netip.Prefix) {
	if p.Contains(netip.MustParseAddr("127.0.0.1")) {
		out = append(out, netip.MustParsePrefix(overlay.HostAddr+"/32"))
	}
	if p.Contains(netip.IPv6Loopback()) {
		out = append(out, netip.MustParsePrefix(overlay.HostAddr6+"/128"))
	}
	return out
}

// except returns the addresses of fabrics that the ranges contain by accident. If a client of a published port has an
// address in a subnet of the task, the task sees a fabric's address instead. That address stands for all those subnets,
// so it counts only if the ranges cover them.
func (p Policy) except(set model.AssignmentSet, own []model.PeerEndpoint) (out []netip.Addr) {
	uncovered := map[bool]bool{} // by Is6
	for _, ep := range own {
		for _, sub := range set.Networks[ep.Network].Subnets {
			out = append(out, sub.Gateway)
			if !p.Covers(sub.Prefix) {
				uncovered[sub.Prefix.Addr().Is6()] = true
			}
		}
	}
	for _, n := range set.Nodes {
		for _, a := range n.Ingress {
			out = append(out, a.Addr(), overlay.TunnelPrefix(n.Index, a.Addr().Is6()).Addr())
		}
	}
	out = slices.DeleteFunc(out, func(a netip.Addr) bool { return !uncovered[a.Is6()] || !p.Contains(a) })
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}
