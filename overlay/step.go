package overlay

import (
	"bytes"
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// Step removes the endpoints and the networks that are equal in both states. The Diff of the remaining objects equals
// that of the complete states. ok is false if nodes differ, the ingress network comes or goes, or a network differs in
// more than its endpoints.
func Step(from, to Desired) (was, is Desired, ok bool) {
	was, is, ok = StepWithNodes(from, to)
	return was, is, ok && !NodesDiffer(was, is)
}

// NodesDiffer reports whether the results of StepWithNodes differ in a node.
func NodesDiffer(was, is Desired) bool {
	hasNode := func(n Network) bool { return slices.ContainsFunc(n.Remotes, isNode) }
	return !ordered.EqualLists(was.Members, is.Members) || !reflect.DeepEqual(was.Tunnel, is.Tunnel) ||
		slices.ContainsFunc(was.Networks, hasNode) || slices.ContainsFunc(is.Networks, hasNode)
}

// StepWithNodes is like Step, but other nodes may come, go or change. They are left in the results like endpoints.
// Members and Tunnel stay complete.
func StepWithNodes(from, to Desired) (was, is Desired, ok bool) {
	if from.VTEP != to.VTEP || from.Port != to.Port || !sameButPeers(from.Tunnel, to.Tunnel) ||
		!slices.Equal(from.EncryptedSubnets, to.EncryptedSubnets) {
		return was, is, false
	}
	was, is = from, to
	was.Networks, is.Networks = nil, nil
	if ordered.Same(from.Networks, to.Networks) {
		return was, is, true
	}
	for a, b := range ordered.Pairs(from.Networks, to.Networks, byVNI) {
		switch {
		case a == nil && b.Ingress, b == nil && a.Ingress:
			return was, is, false
		case a == nil:
			is.Networks = append(is.Networks, *b)
		case b == nil:
			was.Networks = append(was.Networks, *a)
		case !model.Copies(a, b):
			x, y, ok := stepNetwork(*a, *b)
			if !ok {
				return was, is, false
			}
			if hasEndpoints(x) || hasEndpoints(y) {
				was.Networks, is.Networks = append(was.Networks, x), append(is.Networks, y)
			}
		}
	}
	return was, is, true
}

// stepNetwork is Step for one network.
func stepNetwork(a, b Network) (was, is Network, ok bool) {
	differing := map[model.MAC]bool{} // while an address moves, it may be in both lists
	differ(differing, a.Remotes, b.Remotes, remoteMAC, Remote.equal)
	differ(differing, a.Locals, b.Locals, localMAC, Neighbour.equal)
	if a.Multicast && len(differing) > 0 {
		addWitnesses(differing, a.Remotes, b.Remotes)
	}
	a.Remotes, b.Remotes = only(differing, a.Remotes, remoteMAC), only(differing, b.Remotes, remoteMAC)
	a.Locals, b.Locals = only(differing, a.Locals, localMAC), only(differing, b.Locals, localMAC)
	return a, b, sameButEndpoints(a, b)
}

// addWitnesses adds an unchanged endpoint of each node that has a differing one. The node then keeps its entry for
// multicast, which only comes with its first endpoint and goes with its last.
func addWitnesses(differing map[model.MAC]bool, a, b []Remote) {
	wanted := map[netip.Addr]bool{}
	for _, r := range slices.Concat(only(differing, a, remoteMAC), only(differing, b, remoteMAC)) {
		wanted[r.VTEP] = true
	}
	for _, r := range a {
		if wanted[r.VTEP] && !differing[r.MAC] {
			differing[r.MAC], wanted[r.VTEP] = true, false
		}
	}
}

func byVNI(a, b Network) int { return cmp.Compare(a.VNI, b.VNI) }

// Equal reports whether two desired states are equal.
func (d Desired) Equal(e Desired) bool {
	was, is, ok := Step(d, e)
	return ok && len(was.Networks)+len(is.Networks) == 0
}

func hasEndpoints(n Network) bool { return len(n.Remotes)+len(n.Locals) > 0 }

func remoteMAC(r Remote) model.MAC { return r.MAC }

func localMAC(n Neighbour) model.MAC { return n.MAC }

func byMAC[T any](mac func(T) model.MAC) func(a, b T) int {
	return func(a, b T) int {
		x, y := mac(a), mac(b)
		return bytes.Compare(x[:], y[:])
	}
}

func isNode(r Remote) bool { return r.Node }

func (r Remote) equal(s Remote) bool {
	sameAddrs := ordered.EqualLists(r.Addrs, s.Addrs)
	r.Addrs, s.Addrs = nil, nil
	return sameAddrs && ordered.EqualFields(&r, &s)
}

func (n Neighbour) equal(m Neighbour) bool {
	sameAddrs := ordered.EqualLists(n.Addrs, m.Addrs)
	n.Addrs, m.Addrs = nil, nil
	return sameAddrs && ordered.EqualFields(&n, &m)
}

func sameButEndpoints(a, b Network) bool {
	a.Remotes, b.Remotes, a.Locals, b.Locals = nil, nil, nil, nil
	return reflect.DeepEqual(a, b)
}

func sameButPeers(a, b *Tunnel) bool {
	if a == nil || b == nil {
		return a == b
	}
	x, y := *a, *b
	x.Peers, y.Peers = nil, nil
	return reflect.DeepEqual(x, y)
}

// differ adds the MACs with different entries to differing. Both lists are ordered by MAC.
func differ[T any](differing map[model.MAC]bool, a, b []T, mac func(T) model.MAC, equal func(T, T) bool) {
	if ordered.Same(a, b) {
		return
	}
	for len(a) > 0 || len(b) > 0 {
		if len(a) > 1 && len(b) > 1 && mac(a[0]) != mac(a[1]) && mac(b[0]) != mac(b[1]) && equal(a[0], b[0]) { // usually they are equal
			a, b = a[1:], b[1:]
			continue
		}
		na, nb := countWithMAC(a, mac), countWithMAC(b, mac)
		if na > 0 && nb > 0 {
			switch c := byMAC(mac)(a[0], b[0]); {
			case c < 0:
				nb = 0
			case c > 0:
				na = 0
			case slices.EqualFunc(a[:na], b[:nb], equal):
				a, b = a[na:], b[nb:]
				continue
			}
		}
		for _, v := range slices.Concat(a[:na], b[:nb]) {
			differing[mac(v)] = true
		}
		a, b = a[na:], b[nb:]
	}
}

// only returns the entries with one of these MACs.
func only[T any](macs map[model.MAC]bool, list []T, mac func(T) model.MAC) (out []T) {
	if len(macs) == 0 {
		return nil
	}
	for _, v := range list {
		if macs[mac(v)] {
			out = append(out, v)
		}
	}
	return out
}

// countWithMAC returns the number of entries at the start of a list that have the same MAC.
func countWithMAC[T any](list []T, mac func(T) model.MAC) int {
	n := min(1, len(list))
	for n > 0 && n < len(list) && mac(list[n]) == mac(list[0]) {
		n++
	}
	return n
}

// Splice replaces the endpoints and networks of was by those of is in a desired state. A network that only is has must
// be complete. ok is false if Step says so, or if whole lacks a part of was.
func Splice(whole, was, is Desired) (out Desired, ok bool) {
	if was, is, ok = Step(was, is); !ok {
		return out, false
	}
	var drop, add []Network
	for a, b := range ordered.Pairs(was.Networks, is.Networks, byVNI) {
		if a == nil {
			add = append(add, *b)
			continue
		}
		at, found := slices.BinarySearchFunc(whole.Networks, *a, byVNI)
		if !found {
			return out, false
		}
		drop = append(drop, *a)
		if b == nil {
			continue
		}
		n := whole.Networks[at]
		var ok1, ok2 bool
		n.Remotes, ok1 = ordered.Splice(n.Remotes, a.Remotes, b.Remotes, byMAC(remoteMAC), Remote.equal)
		n.Locals, ok2 = ordered.Splice(n.Locals, a.Locals, b.Locals, byMAC(localMAC), Neighbour.equal)
		add = append(add, n)
		if !ok1 || !ok2 {
			return out, false
		}
	}
	out = whole
	out.Networks, ok = ordered.Splice(whole.Networks, drop, add, byVNI, sameButEndpoints)
	return out, ok
}
