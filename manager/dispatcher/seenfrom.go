package dispatcher

import (
	"context"
	"net/netip"
	"slices"

	"google.golang.org/grpc/peer"

	"github.com/swarmnet/swarmnet/model"
)

// translatedSource returns the value of NodeDescription.SeenFrom: the source address of the session if NAT has
// translated it, and otherwise the zero Addr. An address on one of the host's own networks is probably the host's own,
// and does not count. Agents and doctor use it to recognize nodes behind NAT.
func translatedSource(ctx context.Context, d model.NodeDescription) (none netip.Addr) {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return none
	}
	at, _ := netip.ParseAddrPort(p.Addr.String())
	from := at.Addr().Unmap()
	isUsable := from.IsGlobalUnicast() && from.Is4() == d.VTEP.Is4()
	isAdvertised := from == d.VTEP || from == d.GossipAddr.Addr()
	isOnOwnNetwork := slices.ContainsFunc(d.Routes, func(r netip.Prefix) bool { return r.Contains(from) })
	if !isUsable || isAdvertised || isOnOwnNetwork {
		return none
	}
	return from
}
