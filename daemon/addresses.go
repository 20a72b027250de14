package daemon

import (
	"fmt"
	"net/netip"
	"slices"
)

// addressFlags are the flags of the daemon that determine its addresses.
type addressFlags struct{ Listen, Advertise, DataPath string }

func (c Config) addressFlags() addressFlags {
	return addressFlags{Listen: c.ListenAddr, Advertise: c.AdvertiseAddr, DataPath: c.DataPathAddr}
}

// newRecord returns the record of a new member.
func (c Config) newRecord(addrs addresses, managers []string) record {
	flags := c.addressFlags()
	rec := record{Addresses: addrs, Managers: managers, Flags: &flags, OnlyAddr: isOnly(addrs, onlyHostAddr)}
	return c.followHost(rec)
}

// newAddresses returns the addresses of a new member, or an error if the host cannot use them.
func (c Config) newAddresses(listen, advertise string) (addresses, error) {
	addrs, err := c.resolveAddresses(listen, advertise)
	if err != nil {
		return addrs, err
	}
	return addrs, addrs.check()
}

func isOnly(a addresses, only func() (netip.Addr, error)) bool {
	addr, err := only()
	return err == nil && a.advertisedHost() == addr
}

// advertisedHost returns the advertised address without its port, or the zero Addr.
func (a addresses) advertisedHost() netip.Addr {
	addr, _, err := splitHostPort(a.Advertise, 0)
	if err != nil {
		return netip.Addr{}
	}
	return addr
}

// swarmPort is the port of Docker Swarm's managers.
const swarmPort = 2377

func hasSwarmPort(addr string) bool {
	_, port, err := splitHostPort(addr, defaultPort)
	return err == nil && port == swarmPort
}

// swarmAddr returns the listen address with Docker Swarm's port, or "" if the node needs no such listener.
func (r record) swarmAddr() string {
	host, port, err := splitHostPort(r.Addresses.Listen, defaultPort)
	if !r.SwarmPort || err != nil || port == swarmPort {
		return ""
	}
	return listenOn(host, swarmPort)
}

// readdress returns a member's record with the addresses of this start. A flag only counts if it has changed since the
// last start, because `cluster init` and `cluster join` may have set an address after that. Without a flag, an
// advertised address that was the host's only one is replaced by the current only one. It may have changed with a new
// DHCP lease.
func (c Config) readdress(rec record, only func() (netip.Addr, error)) (record, error) {
	flags := c.addressFlags()
	was := addressFlags{Listen: defaultListenAddr} // records of the first version have no flags
	if rec.Flags != nil {
		was = *rec.Flags
	} else {
		rec.OnlyAddr = isOnly(rec.Addresses, only)
	}
	next, err := c.nextAddresses(rec.Addresses, was, func() (netip.Addr, bool) {
		addr, err := only()
		return addr, err == nil && !rec.FollowsRoute && (rec.OnlyAddr || was.Advertise != "")
	})
	if err != nil {
		return record{}, err
	}
	rec.Flags, rec.OnlyAddr = &flags, isOnly(next, only)
	rec = rec.with(next)
	if chosen := flags.Advertise != was.Advertise || flags.DataPath != was.DataPath; chosen {
		rec.Lost = lostAddrs{}
	}
	return rec, nil
}

// with returns the record with other addresses.
func (r record) with(next addresses) record {
	old := r.Addresses
	if next.advertisedHost() != old.advertisedHost() {
		r.Links.Advertise = ""
	}
	if next.VTEP != old.VTEP {
		r.Links.DataPath = ""
	}
	if !r.FollowsRoute { // otherwise the route alone decides
		r.Lost.Advertise = lostAfter(r.Lost.Advertise, old.advertisedHost(), next.advertisedHost())
		r.Lost.DataPath = lostAfter(r.Lost.DataPath, old.VTEP, next.VTEP)
	}
	r.Addresses, r.Managers = next, slices.Clone(r.Managers)
	for i, m := range r.Managers {
		if m == old.Advertise {
			r.Managers[i] = next.Advertise
		}
	}
	return r
}

// nextAddresses applies the changed flags. follow returns the host's only address if the node should use that.
func (c Config) nextAddresses(old addresses, was addressFlags, follow func() (netip.Addr, bool)) (addresses, error) {
	next := old
	host, port, err := splitHostPort(old.Advertise, 0)
	if err != nil {
		return old, fmt.Errorf("the node's record: advertise address: %w", err)
	}
	if c.ListenAddr != was.Listen {
		on, listenPort, err := splitHostPort(c.ListenAddr, defaultPort)
		if err != nil {
			return old, fmt.Errorf("--listen-addr: %w", err)
		}
		if _, before, err := splitHostPort(old.Listen, defaultPort); err == nil && before == port {
			port = listenPort
		}
		next.Listen = listenOn(on, listenPort)
	}
	before := host
	if c.AdvertiseAddr != "" && c.AdvertiseAddr != was.Advertise {
		_, listenPort, err := splitHostPort(next.Listen, defaultPort)
		if err != nil {
			return old, fmt.Errorf("the node's record: listen address: %w", err)
		}
		if host, port, err = parseAdvertised(c.AdvertiseAddr, listenPort); err != nil {
			return old, err
		}
	} else if c.AdvertiseAddr == "" {
		if addr, ok := follow(); ok {
			host = addr
		}
	}
	next.Advertise = netip.AddrPortFrom(host, port).String()
	switch {
	case c.DataPathAddr != "" && c.DataPathAddr != was.DataPath:
		next.VTEP, err = parseDataPath(c.DataPathAddr)
	case c.DataPathAddr == "" && (was.DataPath != "" || old.VTEP == before):
		next.VTEP = host
	}
	return next, err
}

// managers returns the addresses at which this node looks for managers: the configured ones, then the known ones.
func (m *member) managers() []string {
	out := slices.Clone(m.d.contacts)
	for _, addr := range m.record().Managers {
		if !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	return out
}

// contacts returns the configured managers' addresses with their ports.
func (c Config) contacts() ([]string, error) {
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
