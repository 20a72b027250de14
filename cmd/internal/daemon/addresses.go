package daemon

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/hostlinks"
)

// A node has three addresses: the one that it listens on, the one that it advertises, and its VTEP. This file chooses
// them at a join and at each start of the daemon. They are saved in the node's record: see record.go.

// addressFlags are the flags of the daemon that determine its addresses.
type addressFlags struct{ Listen, Advertise, DataPath string }

func (c Config) addressFlags() addressFlags {
	return addressFlags{Listen: c.ListenAddr, Advertise: c.AdvertiseAddr, DataPath: c.DataPathAddr}
}

// newRecord returns the record of a new member.
func (c Config) newRecord(addrs addresses, managers []string) record {
	flags := c.addressFlags()
	host, _ := readHostAddrs() // without any, the node stays on its interface
	return c.followHostAddrs(record{
		Addresses: addrs, Managers: managers, Flags: &flags,
		OnlyAddr: host.isOnOnlyUplink(hostlinks.ReadRoles(), addrs.advertisedHost()),
	})
}

// newAddresses returns the addresses of a new member, or an error if the host cannot use them.
func (c Config) newAddresses(listen, advertise string) (addresses, error) {
	addrs, err := c.resolveAddresses(listen, advertise)
	if err != nil {
		return addrs, err
	}
	return addrs, addrs.checkBindable()
}

// advertisedHost returns the advertised address without its port, or the zero Addr.
func (a addresses) advertisedHost() netip.Addr {
	addr, _, err := splitHostPort(a.Advertise, noDefaultPort)
	if err != nil {
		return netip.Addr{}
	}
	return addr
}

// withHost returns the addresses with another advertised one. The VTEP and the listen address follow if they were the
// same.
func (a addresses) withHost(to netip.Addr) addresses {
	from, err := netip.ParseAddrPort(a.Advertise)
	if err != nil {
		return a
	}
	a.Advertise = netip.AddrPortFrom(to, from.Port()).String()
	if a.VTEP == from.Addr() {
		a.VTEP = to
	}
	if listenHost, port, err := splitHostPort(a.Listen, defaultPort); err == nil && listenHost == from.Addr() {
		a.Listen = formatListenAddr(to, port)
	}
	return a
}

// swarmPort is the port of Docker Swarm's managers.
const swarmPort = 2377

func hasSwarmPort(addr string) bool {
	_, port, err := splitHostPort(addr, defaultPort)
	return err == nil && port == swarmPort
}

// swarmAddr returns the listen address with Docker Swarm's port, or "" if the node needs no such listener. A manager
// that a client of Docker has set up needs it, because such clients join at that port.
func (r record) swarmAddr() string {
	host, port, err := splitHostPort(r.Addresses.Listen, defaultPort)
	if !r.SwarmPort || err != nil || port == swarmPort {
		return ""
	}
	return formatListenAddr(host, swarmPort)
}

// applyAddressFlags returns a member's record with the addresses of this start. A flag only counts if it has changed
// since the last start, because `cluster init` and `cluster join` may have set an address after that.
func (c Config) applyAddressFlags(rec record) (record, error) {
	flags := c.addressFlags()
	oldFlags := addressFlags{Listen: defaultListenAddr} // records of the first version have no flags
	if rec.Flags != nil {
		oldFlags = *rec.Flags
	}
	next, err := c.nextAddresses(rec.Addresses, oldFlags)
	if err != nil {
		return record{}, err
	}
	rec.Flags = &flags
	if flags.Advertise != oldFlags.Advertise {
		// Without the flag, followInterfaces replaces an address that the host lacks, such as a public one behind NAT.
		rec.OnlyAddr = flags.Advertise == ""
	}
	rec = rec.withAddresses(next)
	if userChoseAddr := flags.Advertise != oldFlags.Advertise || flags.DataPath != oldFlags.DataPath; userChoseAddr {
		rec.Lost = lostAddrs{} // do not return to an earlier address
	}
	return rec, nil
}

// withAddresses returns the record with the addresses next. It updates the fields that depend on them:
//   - Links, the interfaces that last had the addresses;
//   - Lost, the former addresses to which the node returns if the host has them again;
//   - the node's own entry in Managers.
func (r record) withAddresses(next addresses) record {
	old := r.Addresses
	if next.advertisedHost() != old.advertisedHost() {
		r.Links.Advertise = ""
	}
	if next.VTEP != old.VTEP {
		r.Links.DataPath = ""
	}
	if !r.FollowsRoute { // a node that takes its address from its route never returns to a former one
		r.Lost.Advertise = lostAfterMove(r.Lost.Advertise, old.advertisedHost(), next.advertisedHost())
		r.Lost.DataPath = lostAfterMove(r.Lost.DataPath, old.VTEP, next.VTEP)
	}
	r.Addresses, r.Managers = next, slices.Clone(r.Managers)
	for i, m := range r.Managers {
		if m == old.Advertise {
			r.Managers[i] = next.Advertise
		}
	}
	return r
}

// nextAddresses returns old with the flags applied that differ from oldFlags.
func (c Config) nextAddresses(old addresses, oldFlags addressFlags) (addresses, error) {
	next := old
	advertisedIP, port, err := splitHostPort(old.Advertise, noDefaultPort)
	if err != nil {
		return old, fmt.Errorf("the node's record: advertise address: %w", err)
	}
	if c.ListenAddr != oldFlags.Listen {
		listenHost, listenPort, err := splitHostPort(c.ListenAddr, defaultPort)
		if err != nil {
			return old, fmt.Errorf("--listen-addr: %w", err)
		}
		// The advertised port follows the listen port if the two were the same.
		if _, oldListenPort, err := splitHostPort(old.Listen, defaultPort); err == nil && oldListenPort == port {
			port = listenPort
		}
		next.Listen = formatListenAddr(listenHost, listenPort)
	}
	oldAdvertisedIP := advertisedIP
	if c.AdvertiseAddr != "" && c.AdvertiseAddr != oldFlags.Advertise {
		_, listenPort, err := splitHostPort(next.Listen, defaultPort)
		if err != nil {
			return old, fmt.Errorf("the node's record: listen address: %w", err)
		}
		if advertisedIP, port, err = parseAdvertised(c.AdvertiseAddr, listenPort); err != nil {
			return old, err
		}
	}
	next.Advertise = netip.AddrPortFrom(advertisedIP, port).String()
	// Without --data-path-addr, the VTEP is the advertised address if that flag was just removed, or if the two were
	// the same before.
	vtepFollowsAdvertised := oldFlags.DataPath != "" || old.VTEP == oldAdvertisedIP
	switch {
	case c.DataPathAddr != "" && c.DataPathAddr != oldFlags.DataPath:
		next.VTEP, err = parseDataPath(c.DataPathAddr)
	case c.DataPathAddr == "" && vtepFollowsAdvertised:
		next.VTEP = advertisedIP
	}
	return next, err
}

// managerAddrs returns the addresses at which this node looks for managers: the configured ones, then the known ones.
func (m *member) managerAddrs() []string {
	out := slices.Clone(m.d.configuredManagers)
	for _, addr := range m.record().Managers {
		if !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	return out
}

// parseManagerAddrs returns the configured managers' addresses with their ports.
func (c Config) parseManagerAddrs() ([]string, error) {
	var out []string
	for _, s := range c.ManagerAddrs {
		addr, port, err := splitHostPort(s, defaultPort)
		if err == nil && (!addr.IsValid() || addr.IsUnspecified()) {
			err = fmt.Errorf("%q names no host", s)
		}
		if err != nil {
			return nil, fmt.Errorf("--manager-addr: %w", err)
		}
		out = append(out, netip.AddrPortFrom(addr, port).String())
	}
	return out, nil
}
