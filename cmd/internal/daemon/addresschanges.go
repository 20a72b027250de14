package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// A host's addresses may change while the daemon runs, as with a new DHCP lease. The daemon then updates the record,
// which is its saved membership, and replaces the member, which runs the agent and the manager.

// addressCheckInterval is the time between two readings of the host's addresses.
const addressCheckInterval = 4 * time.Second

// errMoved ends a member that is replaced by one with other addresses. Closing member.moved causes it.
var errMoved = errors.New("the node has new addresses")

// addressLinks are the interfaces that last had a node's addresses. A name is empty if none ever had the address.
type addressLinks struct{ Advertise, DataPath string }

// lostAddrs are the addresses that a node has given up because its host had lost them, the oldest first.
type lostAddrs struct {
	Advertise, DataPath []netip.Addr `json:",omitempty"`
}

// maxLostAddrs bounds each list of lostAddrs.
const maxLostAddrs = 3

// lostAfterMove returns the list of lost addresses after the node has moved from one address to another. If it returns
// to a lost address, that one and all later ones leave the list, because those were only its substitutes.
func lostAfterMove(lost []netip.Addr, from, to netip.Addr) []netip.Addr {
	if from == to {
		return lost
	}
	if i := slices.Index(lost, to); i >= 0 {
		return lost[:i]
	}
	lost = append(slices.Clone(lost), from)
	return lost[max(0, len(lost)-maxLostAddrs):]
}

// followInterfaces returns rec with addresses that the host has now, and notes their interfaces in rec.Links. If the
// host has lost an address, it is replaced by the only one of its family on the same interface, unless the daemon's
// configuration names it. With rec.OnlyAddr, that of another uplink also counts. Otherwise the node waits.
//
// Other nodes may not reach the replacement, so the node returns to a lost address as soon as the host has it again.
func (c Config) followInterfaces(rec record, host hostAddrs, roles hostlinks.Roles) record {
	choose := func(addr netip.Addr, link string, lost []netip.Addr, elsewhere hostAddrs) (chosen hostAddr, held bool) {
		for _, candidate := range append(slices.Clone(lost), addr) { // the oldest lost address is the first choice
			if found, ok := host.find(candidate); ok {
				return found, true
			}
		}
		replacements := host.where(func(a hostAddr) bool { return a.link == link && a.addr.Is4() == addr.Is4() })
		if len(replacements) == 0 {
			replacements = elsewhere
		}
		if len(replacements) != 1 || c.isConfiguredAddr(addr) {
			return hostAddr{addr, link}, false
		}
		return replacements[0], true
	}
	old := rec.Addresses
	if !old.advertisedHost().IsValid() {
		return rec
	}
	var uplinks hostAddrs
	if rec.OnlyAddr && c.AdvertiseAddr == "" {
		uplinks = host.uplinkAddrs(roles, old.advertisedHost())
	}
	advertised, held := choose(old.advertisedHost(), rec.Links.Advertise, rec.Lost.Advertise, uplinks)
	dataPath := advertised
	if old.VTEP != old.advertisedHost() || c.DataPathAddr != "" {
		dataPath, _ = choose(old.VTEP, rec.Links.DataPath, rec.Lost.DataPath, nil)
	}
	next := old.withHost(advertised.addr)
	next.VTEP = dataPath.addr
	rec = rec.withAddresses(next)
	rec.Links = addressLinks{advertised.link, dataPath.link}
	if held && !host.isOnOnlyUplink(roles, advertised.addr) {
		rec.OnlyAddr = false // for good, because uplinks come and go in any order
	}
	return rec
}

// leaveStrayAddr repairs the record of a node that an older release has moved to its IPv6 address, a guest bridge or a
// tunnel. Such a node reaches the other managers from an uplink instead, and takes that address.
func (c Config) leaveStrayAddr(rec record, host hostAddrs, roles hostlinks.Roles,
	lookUpSource func([]string) netip.Addr) record {
	managers := slices.DeleteFunc(slices.Clone(rec.Managers), func(m string) bool { return m == rec.Addresses.Advertise })
	isIPv6 := func(addrPort string) bool { return strings.HasPrefix(addrPort, "[") }
	aloneOnIPv6 := isIPv6(rec.Addresses.Advertise) && !slices.ContainsFunc(managers, isIPv6)
	onTunnel := slices.Contains(roles.Tunnels, rec.Links.Advertise)
	onGuestBridge := slices.Contains(roles.GuestBridges, rec.Links.Advertise)
	mayBeStray := onGuestBridge || rec.OnlyAddr && (aloneOnIPv6 || onTunnel)
	if !mayBeStray || c.AdvertiseAddr != "" || rec.OutboundOnly {
		return rec
	}
	source := lookUpSource(managers)
	if len(managers) == 0 && len(rec.Lost.Advertise) > 0 { // the only manager goes by the address that it has lost
		source, _ = host.uplinkAddrs(roles, rec.Lost.Advertise[0]).onlyAddr("this host") // zero unless there is one
	}
	_, onUplink := host.uplinkAddrs(roles, source).find(source)
	if !onUplink || source == rec.Addresses.advertisedHost() {
		return rec
	}
	rec = rec.withAddresses(rec.Addresses.withHost(source))
	rec.Lost = lostAddrs{} // the host still has the stray address
	return rec
}

// isConfiguredAddr reports whether an address is written in the daemon's configuration.
func (c Config) isConfiguredAddr(addr netip.Addr) bool {
	return slices.ContainsFunc([]string{c.ListenAddr, c.AdvertiseAddr, c.DataPathAddr}, func(s string) bool {
		named, _, err := splitHostPort(s, noDefaultPort)
		return err == nil && named == addr
	})
}

// followHostAddrs adapts the addresses in a record to those that the host has now. An outbound-only node first takes
// the source address of its route to the managers.
func (c Config) followHostAddrs(rec record) record {
	host, _ := readHostAddrs() // without any, nothing changes
	roles := hostlinks.ReadRoles()
	rec = c.leaveStrayAddr(rec, host, roles, routeSourceTo)
	rec = c.followRoute(rec, host, routeSourceTo)
	return c.followInterfaces(rec, host, roles)
}

// followAddresses replaces the running member whenever it needs other addresses, until ctx ends.
func (d *daemon) followAddresses(ctx context.Context) error {
	var lastSnapshot string
	for wake.Sleep(ctx, pulse.In(addressCheckInterval)) {
		if !d.commandLock.TryLock() { // a command such as join or leave is changing the membership
			continue
		}
		if m := d.currentMember(); m != nil {
			addrs, _ := net.InterfaceAddrs() // much cheaper than readHostAddrs
			// The snapshot has the host's addresses and, on an outbound-only node, the source of its route to the
			// managers.
			snapshot := fmt.Sprint(addrs, m.record().routeSource(routeSourceTo))
			if snapshot != lastSnapshot || m.record().addrsToBind() != m.boundAddrs {
				lastSnapshot = snapshot
				d.replaceMemberIfMoved(m)
			}
		}
		d.commandLock.Unlock()
	}
	return nil
}

// replaceMemberIfMoved installs a new member in place of m if the node's addresses have changed. Workloads keep
// running, as in a restart of the daemon.
func (d *daemon) replaceMemberIfMoved(m *member) {
	select {
	case <-m.ended:
		return
	default:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	oldRec := m.rec
	rec := d.cfg.followHostAddrs(oldRec)
	addressesChanged := rec.Addresses != oldRec.Addresses
	if addressesChanged || rec.Links != oldRec.Links || rec.OnlyAddr != oldRec.OnlyAddr {
		if err := saveRecord(d.cfg.DataDir, rec); err != nil {
			m.log.Error("cannot save the node's addresses", "err", err)
		}
	}
	m.rec = rec
	// Behind NAT, the address to bind may change while the advertised one stays. That only counts if the host can bind
	// the new one, because a host without a route has no better address than the last one.
	bindAddrsChanged := func() bool { return rec.addrsToBind() != m.boundAddrs && rec.Addresses.checkBindable() == nil }
	if addressesChanged || bindAddrsChanged() {
		d.logAddresses(oldRec, rec)
		d.installMember(newMember(d, m.id, rec, nil))
		close(m.moved) // m.run returns errMoved
	}
}

func (d *daemon) logAddresses(before, after record) {
	a := after.Addresses
	d.log.Info("this node has new addresses", "advertise", a.Advertise, "data-path", a.VTEP, "listen", a.Listen,
		"local", after.addrsToBind().Host,
		"before", before.Addresses.Advertise, "data-path-before", before.Addresses.VTEP)
}
