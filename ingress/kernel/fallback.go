package kernel

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// Fallback ports are those that nftables balances although IPVS is the balancer: fallbackPorts says which and why. When
// a TCP port becomes one, IPVS still has its old connections. Until they are gone, portHandoverTables keep IPVS from
// resetting or translating a new connection with the same addresses and ports (see handover.go).

// fallbackState is what the last pass knew of the fallback ports.
type fallbackState struct {
	input        portTableInput
	tcpPorts     map[uint16]bool // the fallback ports that are TCP
	ipvsHasConns bool            // IPVS still has connections to one of tcpPorts
}

// ensureFallbackTables updates the tables that balance the fallback ports. They have the same names as the tables of
// the nftables balancer. IPVS's connections are read only from the time that a TCP port moves to nftables until they
// are gone.
func (b *IPVS) ensureFallbackTables(ctx context.Context, ns string, want portTableInput) (changes int, err error) {
	ensure := func(ipvsHasConns bool) error {
		input := fallbackTableInput{portTableInput: want, ipvsHasConns: ipvsHasConns}
		// nft.WithKept keeps the netlink socket open for the next pass.
		n, err := ensureTablesIn(ctx, b.nft, nft.WithKept, b.fallbackTables, ns, input,
			trimFallbackInputs, fallbackTableInput.tables)
		changes += n
		return err
	}
	stored, _ := b.fallbackStates.Load(ns)
	last, _ := stored.(fallbackState)
	if plan.From(ctx).IsDry() {
		err = ensure(last.ipvsHasConns)
		return changes, err
	}
	next, hasMoved := last.withInput(want)
	ipvsMayHaveConnections := hasMoved || last.ipvsHasConns
	if !ipvsMayHaveConnections {
		if err := ensure(noIPVSConns); err != nil {
			return changes, err
		}
		b.fallbackStates.Store(ns, next)
		return changes, nil
	}
	// IPVS may accept a connection between the first read and the update of the tables. The second read finds it. Both
	// reads are compared with the last pass, only to tell whether changes of the tables are expected.
	for range 2 {
		next.ipvsHasConns, err = next.hasIPVSConnections(ns)
		if err != nil {
			return changes, err
		}
		if next.ipvsHasConns != last.ipvsHasConns {
			plan.From(ctx).ExpectChanges() // the handover tables come or go: not drift, which others cause
		}
		if err := ensure(next.ipvsHasConns); err != nil {
			return changes, err
		}
	}
	b.fallbackStates.Store(ns, next)
	return changes, nil
}

// withInput returns the state for another input, and whether a TCP port has moved to nftables.
func (s fallbackState) withInput(want portTableInput) (next fallbackState, hasMoved bool) {
	if s.input.equal(want) {
		return s, false
	}
	next = fallbackState{input: want, tcpPorts: map[uint16]bool{}}
	for _, p := range fallbackPorts(want.ports) {
		if p.Protocol == model.TCP {
			next.tcpPorts[p.Published] = true
			hasMoved = hasMoved || !s.tcpPorts[p.Published]
		}
	}
	return next, hasMoved
}

// hasIPVSConnections reports whether IPVS knows any connection to the TCP fallback ports, open or closed.
func (s fallbackState) hasIPVSConnections(ns string) (bool, error) {
	c, err := ipvs.Open(ns)
	if err != nil {
		return false, err
	}
	defer c.Close()
	ours := fabricServiceFilter(s.input.addrs)
	services, err := c.Observe(func(k ipvs.Key) bool {
		return ours(k) && k.Proto == unix.IPPROTO_TCP && s.tcpPorts[k.Addr.Port()]
	})
	return len(ipvs.Retired(services)) > 0, err // Retired filters out the destinations without connections
}

// fallbackTableInput is the input of the fabric's tables if IPVS is the balancer.
type fallbackTableInput struct {
	portTableInput
	onlyFallbackPorts bool // the ports have been filtered by fallbackPorts already
	ipvsHasConns      bool // IPVS still has TCP connections to a fallback port
}

func (in fallbackTableInput) tables() []nft.Table {
	if !in.onlyFallbackPorts {
		in.ports = fallbackPorts(in.ports)
	}
	t := nft.Table{Family: nft.INet, Name: balancerTable}
	if len(in.ports) > 0 {
		t = portTable(in.addrs, in.ports)
	}
	return append([]nft.Table{t}, portHandoverTables(in.addrs, in.ports, in.ipvsHasConns)...)
}

// trimFallbackInputs drops the unchanged fallback ports, so that only the others are built and compared: see
// tableCache.ensure.
func trimFallbackInputs(before, after fallbackTableInput) (fallbackTableInput, fallbackTableInput) {
	if before.ipvsHasConns != after.ipvsHasConns { // handover tables come or go, and a new table needs all its elements
		return before, after
	}
	if before.equal(after.portTableInput) {
		return fallbackTableInput{}, fallbackTableInput{}
	}
	oldPorts, newPorts := fallbackPorts(before.ports), fallbackPorts(after.ports)
	before.ports, after.ports = trimEqualPorts(oldPorts, newPorts)
	// If an input had ports, append one zero Port; min makes the count 0 or 1. It has no backends, so it adds no element
	// to a map. But it keeps the table from being empty, so the rules that all ports share are still built.
	before.ports = append(before.ports, make([]ingress.Port, min(1, len(oldPorts)))...)
	after.ports = append(after.ports, make([]ingress.Port, min(1, len(newPorts)))...)
	before.onlyFallbackPorts, after.onlyFallbackPorts = true, true
	return before, after
}

// fallbackPorts returns the ports that nftables must balance in place of IPVS. There are three kinds:
//
//   - Ports with affinity need the same hash on all nodes.
//   - Ports that share a target, the address and port of a task. IPVS identifies a reply only by its addresses and
//     ports, so it would mix up connections to such ports from one source port (kubernetes#107249).
//   - Ports of IPVS's helper for FTP, which would tell passive clients to connect to the fabric's address.
func fallbackPorts(ports []ingress.Port) (out []ingress.Port) {
	type target struct {
		proto model.Protocol
		to    ingress.Backend
	}
	firstPortByTarget, sharesTarget := map[target]int{}, make([]bool, len(ports))
	for i, p := range ports {
		for _, b := range slices.Concat(p.Backends, p.Draining, p.Lost) {
			if other, taken := firstPortByTarget[target{p.Protocol, b}]; taken {
				sharesTarget[i], sharesTarget[other] = true, true
			} else {
				firstPortByTarget[target{p.Protocol, b}] = i
			}
		}
	}
	for i, p := range ports {
		hasFTPHelper := p.Protocol == model.TCP && slices.Contains(ftpHelperPorts(), p.Published)
		if sharesTarget[i] || isSticky(p) || hasFTPHelper {
			out = append(out, p)
		}
	}
	return out
}

// ftpHelperPorts is read once, because the cached tables depend on it.
var ftpHelperPorts = sync.OnceValue(ipvs.FTPPorts)
