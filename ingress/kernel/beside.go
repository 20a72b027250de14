package kernel

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/kernel/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// leftPorts is what the last pass knew of the ports that IPVS leaves to nftables.
type leftPorts struct {
	of        portTableInput
	tcp       map[uint16]bool
	afterIPVS bool
}

// ensureBeside updates the tables for the ports that IPVS leaves to nftables. They replace those of the nftables
// balancer. IPVS's connections are only counted from a port's move until they are gone.
func (b *IPVS) ensureBeside(ctx context.Context, ns string, want portTableInput) (changes int, err error) {
	ensure := func(afterIPVS bool) error {
		input := besideIPVS{portTableInput: want, afterIPVS: afterIPVS}
		n, err := ensureIn(ctx, b.nft, nft.WithKept, b.beside, ns, input, restrictBeside, besideIPVS.tables)
		changes += n
		return err
	}
	stored, _ := b.left.Load(ns)
	was, _ := stored.(leftPorts)
	if plan.From(ctx).IsDry() {
		err = ensure(was.afterIPVS)
		return changes, err
	}
	is, hasMoved := was.next(want)
	if hasMoved || was.afterIPVS {
		for range 2 { // the second count includes a connection that has arrived just before the move
			if is.afterIPVS, err = is.haveConnections(ns); err != nil {
				return changes, err
			}
			if is.afterIPVS != was.afterIPVS {
				plan.From(ctx).ExpectChanges() // the end of a connection is no drift
			}
			if err = ensure(is.afterIPVS); err != nil {
				return changes, err
			}
		}
	} else if err = ensure(false); err != nil {
		return changes, err
	}
	b.left.Store(ns, is)
	return changes, nil
}

// next returns the ports of another input, and whether one of them is new to nftables.
func (l leftPorts) next(want portTableInput) (is leftPorts, hasMoved bool) {
	if l.of.equal(want) {
		return l, false
	}
	is = leftPorts{of: want, tcp: map[uint16]bool{}}
	for _, p := range leftToNFTables(want.ports) {
		if p.Protocol == swarmnet.TCP {
			is.tcp[p.Published] = true
			hasMoved = hasMoved || !l.tcp[p.Published]
		}
	}
	return is, hasMoved
}

// haveConnections reports whether IPVS knows any connection to the ports, open or closed.
func (l leftPorts) haveConnections(ns string) (bool, error) {
	c, err := ipvs.Open(ns)
	if err != nil {
		return false, err
	}
	defer c.Close()
	ours := oursInFabric(l.of.addrs)
	services, err := c.Observe(func(k ipvs.Key) bool {
		return ours(k) && k.Proto == unix.IPPROTO_TCP && l.tcp[k.Addr.Port()]
	})
	return len(ipvs.Retired(services)) > 0, err
}

// besideIPVS is the input of the fabric's tables if IPVS balances. If selected is set, the ports are only those that
// IPVS leaves to nftables. afterIPVS is set while IPVS still has TCP connections to any of those ports.
type besideIPVS struct {
	portTableInput
	selected, afterIPVS bool
}

func (w besideIPVS) tables() []nft.Table {
	if !w.selected {
		w.ports = leftToNFTables(w.ports)
	}
	t := nft.Table{Family: nft.INet, Name: balancerTable}
	if len(w.ports) > 0 {
		t = portTable(w.addrs, w.ports)
	}
	return append([]nft.Table{t}, portHandover(w.addrs, w.ports, w.afterIPVS)...)
}

// restrictBeside is restrictPorts for the ports of nftables. If there are any, a port without backends stands for the
// unchanged ones, because the table then has the rules that all ports share.
func restrictBeside(a, b besideIPVS) (besideIPVS, besideIPVS) {
	if a.afterIPVS != b.afterIPVS { // see restrictAlone
		return a, b
	}
	if a.equal(b.portTableInput) {
		return besideIPVS{}, besideIPVS{}
	}
	was, is := leftToNFTables(a.ports), leftToNFTables(b.ports)
	a.ports, b.ports = restrictPorts(was, is)
	a.ports = append(a.ports, make([]ingress.Port, min(1, len(was)))...)
	b.ports = append(b.ports, make([]ingress.Port, min(1, len(is)))...)
	a.selected, b.selected = true, true
	return a, b
}

// leftToNFTables returns the ports that IPVS must not balance. Those with affinity need the same hash on all nodes.
// Others lead to the same port of a task as another one. IPVS identifies a reply only by its addresses and ports, so it
// would mix up connections to them from one source port (kubernetes#107249).
func leftToNFTables(ports []ingress.Port) (out []ingress.Port) {
	type target struct {
		proto swarmnet.Protocol
		to    ingress.Backend
	}
	first, shares := map[target]int{}, make([]bool, len(ports))
	for i, p := range ports {
		for _, b := range slices.Concat(p.Backends, p.Draining, p.Lost) {
			if other, taken := first[target{p.Protocol, b}]; taken {
				shares[i], shares[other] = true, true
			} else {
				first[target{p.Protocol, b}] = i
			}
		}
	}
	for i, p := range ports {
		if shares[i] || isSticky(p) {
			out = append(out, p)
		}
	}
	return out
}
