package sandbox

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
)

// ListenDNS opens the resolver's sockets in the network namespace at path. They stay in it, even if another process
// reads them.
func ListenDNS(path string) (net.PacketConn, net.Listener, error) {
	var udp net.PacketConn
	var tcp net.Listener
	err := netns.Do(path, func() error {
		at, keep, err := redirect.Resolver(netip.MustParseAddrPort(model.ResolverAddr))
		if err != nil {
			return err
		}
		if tcp, err = net.Listen("tcp4", at.String()); err != nil {
			keep.Close()
			return err
		}
		tcp = redirect.Tie(tcp, keep)
		if udp, err = net.ListenPacket("udp4", at.String()); err != nil {
			tcp.Close()
		}
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("resolver at %s: %w", model.ResolverAddr, err)
	}
	return udp, tcp, nil
}
