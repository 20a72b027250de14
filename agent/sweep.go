package agent

import (
	"context"

	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// sweepHost removes our nftables tables and floating addresses from a host that no agent has set up since the boot. A
// host that saves its firewall has saved our tables, too, and loads them at boot.
func sweepHost() error {
	host, err := nl.Open(hostNetns)
	if err != nil {
		return err
	}
	defer host.Close()
	// If the link to the fabric exists, an agent has set the host up, and the tables are in use.
	if _, there, err := host.Link(overlaykernel.HostLink); err != nil || there {
		return err
	}
	c, err := nft.Open(host.NS())
	if err != nil {
		return err
	}
	defer c.Close()
	for _, name := range []string{overlaykernel.HostTable, overlaykernel.EncryptedTable, ingresskernel.HostTable} {
		t, err := c.Observe(nft.INet, name)
		if err == nil && t != nil {
			err = c.Remove(nft.INet, name)
		}
		if err != nil {
			return err
		}
	}
	if err := newGate(firewallkernel.Config{}).Remove(context.Background()); err != nil {
		return err
	}
	return floatingkernel.Host{Clocks: &nft.Clocks{}}.Remove(context.Background())
}
