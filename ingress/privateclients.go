package ingress

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/underlay"
)

// With 1:1 NAT, as in most clouds, packets from the internet arrive for a node's private address, on the interface that
// has it. Only their source tells them from those of the private network. So a private port admits only sources in its
// own range, and private ones.

// IsInPrivateSpace reports whether a range has only private addresses.
func IsInPrivateSpace(r netip.Prefix) bool {
	covers := func(p netip.Prefix) bool { return p.Bits() <= r.Bits() && p.Contains(r.Addr()) }
	return slices.ContainsFunc(underlay.PrivateRanges, covers)
}

// ChecksSources reports whether a port admits only some sources. A single public address says nothing about the
// clients, so a port on it is only bound there. No other machine reaches a port on loopback.
func (p Port) ChecksSources() bool {
	isBinding := p.Private.IsSingleIP() && !IsInPrivateSpace(p.Private)
	return p.IsPrivate() && !isBinding && !p.HostIP.IsLoopback()
}

// AdmitsSource reports whether a client's address lets it reach the port.
func (p Port) AdmitsSource(client netip.Addr) bool {
	return !p.ChecksSources() || p.Private.Contains(client) || IsInPrivateSpace(netip.PrefixFrom(client, client.BitLen()))
}
