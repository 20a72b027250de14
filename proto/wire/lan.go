package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func linkTo(l swarmnet.HostLink) *pb.HostLink {
	return &pb.HostLink{Name: text(l.Name), Addrs: each(l.Addrs, prefixTo)}
}

func (d *decoder) link(m *pb.HostLink) swarmnet.HostLink {
	addr := func(p *pb.Prefix) netip.Prefix { return d.prefix("link.addrs", p) }
	return swarmnet.HostLink{Name: m.GetName(), Addrs: each(m.GetAddrs(), addr)}
}
