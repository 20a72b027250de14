package ingress

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/ingress/affinity"
	"github.com/swarmnet/swarmnet/model"
)

// Rank decides whether a backend gets the new connections of a client. It depends on no other backend, so a changed
// task changes only its own ranks.
type Rank struct {
	Addr netip.Addr
	Task model.TaskID
	// Distance is that of the task's node: see ServiceSpec.Distance. Only the nearest backends get new connections.
	Distance int
	// Seed determines the task's clients under affinity. A task inherits it from the one that it replaces.
	Seed uint64
}

func compareRanks(a, b Rank) int { return cmp.Or(a.Addr.Compare(b.Addr), cmp.Compare(a.Task, b.Task)) }

func choiceOf(s model.ServiceSpec) (affinity, leastConnections bool) {
	return s.Affinity == model.AffinityClientIP, s.Balance == model.BalanceLeastConnections
}

// ranksOf returns the ranks of the addresses for which wanted returns true, ordered. A service without an affinity and
// a preference has none.
func ranksOf(
	set model.AssignmentSet, s model.Service, usable []model.PeerEndpoint, wanted func(netip.Addr) bool,
) (out []Rank) {
	if s.Spec.Affinity == model.AffinityNone && len(s.Spec.Prefer) == 0 {
		return nil
	}
	self := set.Nodes[set.Self]
	for _, ep := range usable {
		r := Rank{Task: ep.Task, Distance: s.Spec.Distance(self, set.Nodes[ep.Node])}
		r.Seed = affinity.Seed(s.Spec.Name + "/" + place(s.Spec.Mode, ep))
		for _, a := range ep.Addrs {
			r.Addr = a.Addr()
			if wanted(r.Addr) {
				out = append(out, r)
			}
		}
	}
	slices.SortFunc(out, compareRanks)
	return out
}

// place returns the name that a task shares with those before and after it: its slot, its node, or a sandbox's name.
func place(mode model.ServiceMode, ep model.PeerEndpoint) string {
	switch {
	case ep.Slot != 0:
		return strconv.Itoa(int(ep.Slot))
	case mode.PerNode():
		return string(ep.Node)
	}
	return string(ep.Node) + "/" + cmp.Or(ep.TaskName, string(ep.Task))
}

// nearest returns the ranks of a family that have the least distance.
func nearest(ranks []Rank, v6 bool) (out []Rank) {
	for _, r := range ranks {
		switch {
		case r.Addr.Is6() != v6:
		case len(out) == 0 || r.Distance < out[0].Distance:
			out = append(out[:0], r)
		case r.Distance == out[0].Distance:
			out = append(out, r)
		}
	}
	return out
}

// owner returns the address that gets the clients of a bucket. It is the one with the highest score, so a task that
// comes or goes changes only its own buckets. ranks must not be empty.
func owner(ranks []Rank, bucket int) netip.Addr {
	best, most := 0, affinity.Score(ranks[0].Seed, bucket)
	for i := 1; i < len(ranks); i++ {
		// Two tasks have the same score while one replaces the other. Their addresses differ by network; ids do not.
		score := affinity.Score(ranks[i].Seed, bucket)
		if score > most || score == most && ranks[i].Task < ranks[best].Task {
			best, most = i, score
		}
	}
	return ranks[best].Addr
}

// Near returns the backends of a family that get new connections, ordered. The others keep their old ones.
func (p Port) Near(v6 bool) (out []Backend) {
	near := nearest(p.Ranks, v6)
	for _, b := range p.Backends {
		_, found := slices.BinarySearchFunc(near, b.Addr, func(r Rank, a netip.Addr) int { return r.Addr.Compare(a) })
		if b.Addr.Is6() == v6 && (found || len(near) == 0) {
			out = append(out, b)
		}
	}
	return out
}

// Buckets returns the task's address for each bucket of clients of a family, or nil if the port has no affinity or no
// such backend. The result is the same for all ports of a service.
func (p Port) Buckets(v6 bool) []netip.Addr {
	near := nearest(p.Ranks, v6)
	if !p.Affinity || len(near) == 0 {
		return nil
	}
	out := make([]netip.Addr, affinity.Buckets)
	for i := range out {
		out[i] = owner(near, i)
	}
	return out
}

// Serving returns the backends that get the new connections of the sandbox, ordered. The others keep their old ones.
func (v VIP) Serving() []netip.Addr {
	near := nearest(v.Ranks, v.Addr.Is6())
	switch {
	case len(near) == 0:
		return v.Backends
	case v.Affinity:
		return []netip.Addr{owner(near, affinity.Bucket(v.Client))}
	}
	out := make([]netip.Addr, len(near))
	for i, r := range near {
		out[i] = r.Addr
	}
	return out
}

// withClient returns a copy of a sandbox's virtual addresses, with their Client taken from its endpoints.
func withClient(vips VIPs, eps []model.PeerEndpoint, byNetwork map[model.NetworkID]VIPs) VIPs {
	vips = slices.Clone(vips)
	slices.SortFunc(eps, func(a, b model.PeerEndpoint) int { return cmp.Compare(a.ID, b.ID) })
	for _, ep := range eps {
		for i := range vips {
			if !vips[i].Affinity {
				continue
			}
			if _, on := slices.BinarySearchFunc(byNetwork[ep.Network], vips[i], compareVIPs); on {
				vips[i].Client = cmp.Or(ep.Addr(false), ep.Addr(true))
			}
		}
	}
	return vips
}
