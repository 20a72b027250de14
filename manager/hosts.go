package manager

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/model"
)

// hosts returns the host names and addresses for the certificate of a manager. seen are addresses that the signer knows
// from its own connection. What the node reports about itself only counts if no other manager has reported the same.
func (m *Manager) hosts(n model.Node, seen ...string) []string {
	var claimed []string
	if _, err := netip.ParseAddr(n.Description.Hostname); err != nil {
		claimed = append(claimed, n.Description.Hostname)
	}
	if n.ID == m.cfg.Identity.NodeID() {
		seen = append(seen, hostOf(m.cfg.AdvertiseAddr)) // the state may still have the former address
	} else {
		claimed = append(claimed, hostOf(n.Description.APIAddr))
	}
	for o := range m.View().Shared().Nodes() {
		if o.ID != n.ID && o.Spec.Role == model.RoleManager {
			claimed = slices.DeleteFunc(claimed, func(c string) bool {
				return strings.EqualFold(c, o.Description.Hostname) || c == hostOf(o.Description.APIAddr)
			})
		}
	}
	return append(seen, claimed...)
}

// callerAddr returns the address from which a call comes, or "" if that is the local socket.
func callerAddr(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		return hostOf(p.Addr.String())
	}
	return ""
}

// hostOf returns the address in ADDRESS:PORT in its usual form, or "".
func hostOf(addr string) string {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return ""
	}
	return a.Addr().Unmap().WithZone("").String()
}
