package dns

import (
	"net/netip"
	"slices"
)

// The host's firewall and routing rules see the addresses of sandboxes on bridge networks, and may confine them to a
// VPN. So their queries to the host's name servers are sent from within the sandbox, where those rules apply.

// systemd-resolved answers at ResolvedStub, and lists the servers that it asks in ResolvedFile.
const (
	ResolvedStub = "127.0.0.53"
	ResolvedFile = "/run/systemd/resolve/resolv.conf"
)

// Bridged describes the default routes of a sandbox that lead over a bridge network.
type Bridged struct {
	// IPv4 and IPv6 are the sandbox's addresses on those routes, or zero.
	IPv4, IPv6 netip.Addr
	// HasPolicy is set if the sandbox has an egress policy, which need not list the host's name servers.
	HasPolicy bool
}

// reaches reports whether the sandbox can send to an address. An address with a zone is on a link of the host.
func (b Bridged) reaches(a netip.Addr) bool {
	return a.Is4() && b.IPv4.IsValid() || a.Is6() && b.IPv6.IsValid() && a.Zone() == ""
}

// SetBridged changes Client.Bridged of a sandbox. If the sandbox is not attached, it does nothing.
func (s *Server) SetBridged(id string, bridged Bridged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sandboxes[id]; c != nil {
		c.bridged.Store(&bridged)
	}
}

// upstreamsOverBridge returns those of the host's name servers that the sandbox asks with its own address, and whether it
// does so. The others are no fallback, because a rule that drops the sandbox's queries would then send them through the
// host.
//
// The host asks instead if the first server is one of its programs, such as systemd-resolved, which may know better
// servers for some domains. It also does if the sandbox reaches no server, or has an egress policy. But it never does
// for a sandbox that its rules confine, even if that leaves no server.
func (c *sandbox) upstreamsOverBridge(upstreams []netip.AddrPort) (servers []netip.AddrPort, asksItself bool) {
	bridged, cfg := *c.bridged.Load(), c.srv.cfg
	upstreams = usable(upstreams)
	if len(upstreams) == 0 || !bridged.IPv4.IsValid() && !bridged.IPv6.IsValid() {
		return nil, false
	}
	isOnHost := func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() || cfg.IsHostAddr(a) }
	isOutOfReach := func(u netip.AddrPort) bool { return isOnHost(u.Addr()) || !bridged.reaches(u.Addr()) }
	servers = slices.DeleteFunc(slices.Clone(upstreams), isOutOfReach)
	if len(servers) > 0 && !isOnHost(upstreams[0].Addr()) && !bridged.HasPolicy {
		return servers, true
	}
	if !cfg.IsConfined(bridged.IPv4) && !cfg.IsConfined(bridged.IPv6) {
		return nil, false
	}
	if upstreams[0].Addr().String() == ResolvedStub {
		servers = append(slices.DeleteFunc(usable(cfg.BehindStub()), isOutOfReach), servers...)
	}
	return servers, true
}
