package dns

import (
	"net/netip"
	"slices"
)

// The host's firewall and routing rules see the addresses of sandboxes on bridge networks, and may confine them to a
// VPN. So their queries to the host's name servers are sent from within the sandbox, where those rules apply.

// Families is a set of address families.
type Families struct{ IPv4, IPv6 bool }

// reach reports whether a sandbox with default routes for these families can send to an address. An address with a
// zone is on a link of the host.
func (f Families) reach(a netip.Addr) bool {
	return a.Is4() && f.IPv4 || a.Is6() && f.IPv6 && a.Zone() == ""
}

// SetBridged changes Client.Bridged of a sandbox. If the sandbox is not attached, it does nothing.
func (s *Server) SetBridged(id string, bridged Families) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.sandboxes[id]; c != nil {
		c.bridged.Store(&bridged)
	}
}

// upstreamsOverBridge returns those of the host's name servers that the sandbox asks with its own address. The others
// are no fallback, because a rule that drops the sandbox's queries would then send them through the host.
//
// It returns none if the host must ask: the first server is a program of the host, such as systemd-resolved, or the
// sandbox reaches no server.
func (c *sandbox) upstreamsOverBridge(upstreams []netip.AddrPort) []netip.AddrPort {
	bridged := *c.bridged.Load()
	if bridged == (Families{}) {
		return nil
	}
	isOnHost := func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() || c.srv.cfg.IsHostAddr(a) }
	upstreams = usable(upstreams)
	if len(upstreams) == 0 || isOnHost(upstreams[0].Addr()) {
		return nil
	}
	return slices.DeleteFunc(upstreams, func(u netip.AddrPort) bool {
		return isOnHost(u.Addr()) || !bridged.reach(u.Addr())
	})
}
