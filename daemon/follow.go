package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/pulse"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// addressCheckInterval is the time between two readings of the host's addresses.
const addressCheckInterval = 4 * time.Second

// errMoved is returned by a member that is replaced by one with other addresses.
var errMoved = errors.New("the node has new addresses")

// addressLinks are the interfaces that last had a node's addresses. A name is empty if none ever had the address.
type addressLinks struct{ Advertise, DataPath string }

// lostAddrs are the addresses that a node has given up because its host had lost them, the oldest first.
type lostAddrs struct {
	Advertise, DataPath []netip.Addr `json:",omitempty"`
}

// mostLost bounds each list of lostAddrs.
const mostLost = 3

// lostAfter returns the lost addresses after a move. A return to one of them forgets those that have stood in for it.
func lostAfter(lost []netip.Addr, from, to netip.Addr) []netip.Addr {
	if from == to {
		return lost
	}
	if i := slices.Index(lost, to); i >= 0 {
		return lost[:i]
	}
	lost = append(slices.Clone(lost), from)
	return lost[max(0, len(lost)-mostLost):]
}

// follow returns a record with the current interfaces of its addresses. If the host has lost an address, it is replaced
// by the only one of its family on the same interface, unless the daemon's configuration names it. Other nodes may not
// reach the replacement, so the node returns to a lost address as soon as the host has it again.
func (c Config) follow(rec record, host hostAddrs) record {
	one := func(addr netip.Addr, link string, lost []netip.Addr) hostAddr {
		for _, own := range append(slices.Clone(lost), addr) {
			if held := host.where(func(a hostAddr) bool { return a.addr == own }); len(held) > 0 {
				return held[0]
			}
		}
		now := host.where(func(a hostAddr) bool { return a.link == link && a.addr.Is4() == addr.Is4() })
		if len(now) != 1 || c.names(addr) {
			return hostAddr{addr, link}
		}
		return now[0]
	}
	next := rec.Addresses
	was, err := netip.ParseAddrPort(next.Advertise)
	if err != nil {
		return rec
	}
	advertised := one(was.Addr(), rec.Links.Advertise, rec.Lost.Advertise)
	dataPath := one(next.VTEP, rec.Links.DataPath, rec.Lost.DataPath)
	next.Advertise, next.VTEP = netip.AddrPortFrom(advertised.addr, was.Port()).String(), dataPath.addr
	if on, port, err := splitHostPort(next.Listen, defaultPort); err == nil && on == was.Addr() {
		next.Listen = listenOn(advertised.addr, port)
	}
	rec = rec.with(next)
	rec.Links = addressLinks{advertised.link, dataPath.link}
	return rec
}

// names reports whether an address is written in the daemon's configuration.
func (c Config) names(addr netip.Addr) bool {
	return slices.ContainsFunc([]string{c.ListenAddr, c.AdvertiseAddr, c.DataPathAddr}, func(s string) bool {
		named, _, err := splitHostPort(s, 0)
		return err == nil && named == addr
	})
}

// followHost is follow with the host's current addresses.
func (c Config) followHost(rec record) record {
	host, _ := readHostAddrs() // without any, nothing changes
	return c.follow(c.followRoute(rec, host, sourceFor), host)
}

// followAddresses replaces the running member whenever it needs other addresses, until ctx ends.
func (d *daemon) followAddresses(ctx context.Context) error {
	var seen string
	for wake.Sleep(ctx, pulse.In(addressCheckInterval)) {
		if !d.commandLock.TryLock() {
			continue
		}
		if m := d.current(); m != nil {
			addrs, _ := net.InterfaceAddrs() // much cheaper than readHostAddrs
			now := fmt.Sprint(addrs, m.record().routeSource(sourceFor))
			if now != seen || m.record().local() != m.local {
				seen = now
				d.move(m)
			}
		}
		d.commandLock.Unlock()
	}
	return nil
}

// move installs a successor of a member if its addresses have changed. Workloads go on, as in a restart of the daemon.
func (d *daemon) move(m *member) {
	select {
	case <-m.ended:
		return
	default:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.rec
	rec := d.cfg.followHost(was)
	if rec.Addresses != was.Addresses || rec.Links != was.Links {
		if err := saveRecord(d.cfg.DataDir, rec); err != nil {
			m.log.Error("cannot save the node's addresses", "err", err)
		}
	}
	m.rec = rec
	// Behind NAT, a host without a route has no better address than the last one.
	if rec.Addresses != was.Addresses || rec.local() != m.local && rec.Addresses.check() == nil {
		d.logAddresses(was, rec)
		d.install(newMember(d, m.id, rec, nil))
		close(m.moved)
	}
}

func (d *daemon) logAddresses(was, now record) {
	a := now.Addresses
	d.log.Info("this node has new addresses", "advertise", a.Advertise, "data-path", a.VTEP, "listen", a.Listen,
		"local", now.local().Host, "before", was.Addresses.Advertise, "data-path-before", was.Addresses.VTEP)
}
