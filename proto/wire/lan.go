package wire

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func linkTo(l model.HostLink) *pb.HostLink {
	return &pb.HostLink{Name: text(l.Name), Addrs: each(l.Addrs, prefixTo)}
}

func (d *decoder) link(m *pb.HostLink) model.HostLink {
	addr := func(p *pb.Prefix) netip.Prefix { return d.prefix("link.addrs", p) }
	return model.HostLink{Name: m.GetName(), Addrs: each(m.GetAddrs(), addr)}
}
