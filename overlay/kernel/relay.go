package kernel

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

// Two outbound-only nodes accept no connections, so they cannot reach each other. A relay is a node that forwards their
// packets inside the WireGuard tunnel.

const relayTableName = "swarmnet_relay"

// The source ports of relayed UDP packets. The range leaves out the ports of the relay's own gossip and VXLAN.
const firstRelayPort, lastRelayPort = 10000, 30000

// relayTable gives forwarded packets the relay's address. WireGuard accepts each source address from only one peer.
// With the relay's own address, packets pass from any relay, so the two ends need not agree on one.
func relayTable() nft.Table {
	c := nft.Chain{Name: "postrouting", Base: &nft.Base{Type: "nat", Hook: unix.NF_INET_POST_ROUTING}}
	c.Rules = []nft.Rule{
		rule(nft.IIFNot(wireguard.LinkName), nft.Accept()),
		rule(nft.L4Proto(unix.IPPROTO_UDP), nft.MasqueradeTo(firstRelayPort, lastRelayPort)),
		rule(nft.Masquerade()),
	}
	return nft.Table{Family: nft.INet, Name: relayTableName, Chains: []nft.Chain{c}}
}

// ensureRelay makes the tunnel's namespace a relay if on is set. Otherwise it removes the relay's table.
func (f *Fabric) ensureRelay(ctx context.Context, c *nl.Conn, on bool) error {
	if on {
		f.relayTableIsAbsent = false
		return errors.Join(f.ensureTable(ctx, c.NS(), &f.relayCache, relayTable()), c.Sysctls([][2]string{
			{"net/ipv4/conf/all/send_redirects", "0"},
			{"net/ipv4/conf/" + wireguard.LinkName + "/send_redirects", "0"},
			{"net/ipv4/ip_forward", "1"},
		}))
	}
	if f.relayTableIsAbsent && !c.Plan().IsThorough() {
		return nil
	}
	err := f.ensureNoTable(ctx, c.NS(), &f.relayCache, relayTableName)
	if !c.Plan().IsDry() {
		f.relayTableIsAbsent = err == nil
	}
	return err
}
