package kernel

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// IPVS is the Balancer for kernels with IPVS. The fabric has a service for each published port. A sandbox has two
// services for each virtual address, one for TCP and SCTP and one for other protocols. A firewall mark that nftables
// sets selects between them (see markTable). Destinations use masquerading, so the client's address is kept. Conntrack
// knows the translations, so all other rules treat connections of IPVS like any other.
//
// IPVS knows a reply only by its addresses and ports, so it could translate one whose connection another node has
// balanced. The fabric must hide such replies from IPVS, as package overlay/kernel does by default.
type IPVS struct {
	scheduler      ipvs.Scheduler
	nft            *NFTables
	fallbackTables map[string]*tableCache[fallbackTableInput] // by namespace path
	fallbackStates sync.Map                                   // fallbackState by namespace path
	markTables     map[string]*tableCache[markTableInput]
	portServices   *serviceCache[portTableInput]
	vipServices    *serviceCache[markTableInput]
}

// NewIPVS returns a balancer with a scheduler for all services that ask for none. The clocks detect changes of nftables
// by other programs: see NewNFTables.
func NewIPVS(s ipvs.Scheduler, clocks *nft.Clocks) *IPVS {
	return &IPVS{
		scheduler: s, nft: NewNFTables(clocks),
		fallbackTables: map[string]*tableCache[fallbackTableInput]{}, markTables: map[string]*tableCache[markTableInput]{},
		portServices: newServiceCache(forFabric, portTableInput.equal,
			func(b portTableInput) ipvs.Table { return portServices(b.addrs, b.ports, s) }),
		vipServices: newServiceCache(forSandboxes, markTableInput.equal,
			func(m markTableInput) ipvs.Table { return vipServices(m, s) }),
	}
}

// Name implements Balancer.
func (b *IPVS) Name() string { return "ipvs " + string(b.scheduler) }

// Told implements Balancer. It reports whether the kernel tells of changes by other programs. It sends no events for
// IPVS, so the caller must poll.
func (b *IPVS) Told() bool { return false }

// Ports implements Balancer. nftables takes the connections of some ports before IPVS sees them: see fallbackPorts.
// Their IPVS services stay, for older connections.
func (b *IPVS) Ports(ctx context.Context, ns string, addrs []netip.Addr, ports []ingress.Port) (int, error) {
	want := portTableInput{addrs, ports}
	return ensureServices(ctx, b.portServices, ns, fabricServiceFilter(addrs), want, func() (int, error) {
		return b.ensureFallbackTables(ctx, ns, want)
	})
}

// VIPs implements Balancer. A sandbox that has never had virtual addresses gets no objects, as with nftables.
func (b *IPVS) VIPs(ctx context.Context, ns string, vips ingress.VIPs) (int, error) {
	if len(vips) == 0 {
		if exists, err := b.nft.hasVIPTable(ns); err != nil || !exists {
			return 0, err
		}
	}
	// The last input is reused if it has the same addresses, which saves hashing them to marks again.
	want, known := b.vipServices.lastInput(ns)
	if !known || !want.equal(markTableInput{vips: vips}) {
		want = newMarkTableInput(vips)
	}
	return ensureServices(ctx, b.vipServices, ns, isSandboxService, want, func() (int, error) {
		// nft.With closes its netlink socket afterwards, so that it does not keep the sandbox's namespace alive.
		return ensureTablesIn(ctx, b.nft, nft.With, b.markTables, ns, want, trimMarkInputs, func(m markTableInput) []nft.Table {
			// If nftables was the balancer before, its handover tables may be left (see handover.go). Without IPVS connections
			// they are built as Absent, and applying an Absent table removes it.
			absentHandoverTables := vipHandoverTables(nil, noIPVSConns)
			return append([]nft.Table{b.nft.withRefusalCounters(markTable(m))}, absentHandoverTables...)
		})
	})
}

// RemovePorts implements Balancer. The method of NFTables removes the objects of both balancers.
func (b *IPVS) RemovePorts(ctx context.Context, ns string, addrs []netip.Addr) error {
	return b.nft.RemovePorts(ctx, ns, addrs)
}

// portsOnlyIPVS is IPVS that leaves virtual addresses to nftables. It avoids two drawbacks of IPVS in sandboxes. A
// sandbox cannot use one source port for a virtual address and for the chosen task's own address (kubernetes#90042).
// Each sandbox must also be polled.
type portsOnlyIPVS struct{ *IPVS }

func (b portsOnlyIPVS) VIPs(ctx context.Context, ns string, vips ingress.VIPs) (int, error) {
	return b.nft.VIPs(ctx, ns, vips)
}

func (b portsOnlyIPVS) Told() bool { return b.nft.Told() }

// ensureServices adds services, then calls ensureTables to direct packets to them, and then removes the services that
// are no longer used.
func ensureServices[T any](ctx context.Context, s *serviceCache[T], ns string, isOurs func(ipvs.Key) bool, want T,
	ensureTables func() (int, error),
) (changes int, err error) {
	c, err := ipvs.Open(ns)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ops, err := s.diff(plan.From(ctx), c, ns, isOurs, want)
	if err != nil {
		return 0, err
	}
	firstRemoval := 0 // the removals are sorted last
	for firstRemoval < len(ops) && !ops[firstRemoval].Removes() {
		firstRemoval++
	}

	changes, err = c.EnsureSettings(ctx, ns, s.isFabric)
	if err != nil {
		return changes, err
	}
	n, err := c.Apply(ctx, ops[:firstRemoval])
	changes += n
	if err != nil {
		return changes, err
	}
	n, err = ensureTables()
	changes += n
	if err != nil {
		return changes, err
	}
	n, err = c.Apply(ctx, ops[firstRemoval:])
	return changes + n, err
}

// shrinkServices changes our services in a namespace to keep(services). anyLeft reports whether any remain.
func shrinkServices(ctx context.Context, ns string, isOurs func(ipvs.Key) bool, keep func(ipvs.Table) ipvs.Table) (
	changes int, anyLeft bool, err error,
) {
	if !ipvs.Loaded() {
		return 0, false, nil
	}
	c, err := ipvs.Open(ns)
	if err != nil {
		return 0, false, err
	}
	defer c.Close()
	have, err := c.Observe(isOurs)
	if errors.Is(err, unix.EPERM) { // IPVS is not available in this user namespace, so it has no objects of ours
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	want := keep(have)
	changes, err = c.Apply(ctx, ipvs.Diff(have, want))
	return changes, len(want) > 0, err
}
