package dns

import (
	"net/netip"
	"slices"
)

// A query must not get out where the sandbox's other packets cannot. So a confined sandbox asks the host's name servers
// from inside, where its routes and the host's rules for it apply. The host asks for the others: it has one cache for
// all of them, and its stub may know better servers for some domains.

// systemd-resolved answers at ResolvedStub, and lists the servers that it asks in ResolvedFile.
const (
	ResolvedStub = "127.0.0.53"
	ResolvedFile = "/run/systemd/resolve/resolv.conf"
)

// Egress describes how a sandbox reaches addresses outside its networks. With the zero value, the host asks for it.
type Egress struct {
	// Closed means that it reaches none. Its queries are not forwarded to the host's name servers.
	Closed bool
	// Confined reports whether its traffic is diverted or dropped, as by a VPN and its kill switch. It is called for each
	// forwarded query, and may be nil.
	Confined func() bool
	// Direct means that the host's rules see its own address, so any of them may be meant for it, also one that Confined
	// cannot read. It then asks from inside, unless the host has a name server of its own or the only way to one.
	Direct bool
	// IPv4 and IPv6 are set if it has a default route of that family.
	IPv4, IPv6 bool
}

// reaches reports whether the sandbox can send to an address. An address with a zone is on a link of the host.
func (e Egress) reaches(a netip.Addr) bool {
	return a.Is4() && e.IPv4 || a.Is6() && e.IPv6 && a.Zone() == ""
}

// chooseUpstreams returns the servers for a sandbox without any of its own, and whether it asks them from inside. The
// host is no fallback for these, because a rule that drops the sandbox's queries would then send them through the host.
func (s *Server) chooseUpstreams(e Egress) (servers []netip.AddrPort, fromInside bool) {
	servers = usable(s.cfg.Upstreams())
	isOutOfReach := func(u netip.AddrPort) bool { return s.isOnHost(u.Addr()) || !e.reaches(u.Addr()) }
	if e.Direct && len(servers) > 0 && !s.isOnHost(servers[0].Addr()) {
		if inReach := slices.DeleteFunc(slices.Clone(servers), isOutOfReach); len(inReach) > 0 {
			return inReach, true
		}
	}
	if e.Confined == nil || !e.Confined() {
		return servers, false
	}
	isStub := func(u netip.AddrPort) bool { return u.Addr().String() == ResolvedStub }
	if i := slices.IndexFunc(servers, isStub); i >= 0 {
		servers = slices.Replace(servers, i, i+1, s.cfg.BehindStub()...)
	}
	return slices.DeleteFunc(servers, isOutOfReach), true
}

// isOnHost reports whether a name server is a program of the host, which would ask others with the host's address.
func (s *Server) isOnHost(a netip.Addr) bool {
	return a.IsLoopback() || a.IsUnspecified() || s.cfg.IsHostAddr(a)
}
