package kernel

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// TestKernelSavedTablesLoad saves our tables with nft(8) and loads them again. See the test of the same name in
// ingress/kernel.
func TestKernelSavedTablesLoad(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	prefix := netip.MustParsePrefix
	up, local := DefaultUplink(), model.VNI(model.MaxVNI+1)
	networks := overlay.Desired{Networks: []overlay.Network{
		{VNI: local, Addrs: []netip.Prefix{prefix("172.18.0.1/24"), prefix("172.18.4.1/22"), prefix("fd00:1::1/64"), prefix("fd00:2::1/62")}},
		{VNI: 4096, Addrs: []netip.Prefix{prefix("10.0.0.1/24")}, Ingress: true, Remotes: []overlay.Remote{{MAC: model.MAC{2, 0x42, 0, 0, 0, 7}, Node: true}}},
		{VNI: 4097}, // internal
		{VNI: 4098, Addrs: []netip.Prefix{prefix("10.0.2.1/24")}, Routed: true},
	}}
	networks.VTEP, networks.Port = netip.MustParseAddr("192.0.2.1"), model.DefaultDataPathPort
	networks.Members = []netip.Addr{networks.VTEP}
	for name, tables := range map[string]func(uplink int) nft.Table{
		"host without networks": func(int) nft.Table { return hostTable(up, overlay.Desired{}) },
		"host":                  func(int) nft.Table { return hostTable(up, networks) },
		"host that is no router": func(int) nft.Table {
			return withoutRouting(hostTable(up, networks), families{ipv4: true, ipv6: true})
		},
		"encrypted": func(int) nft.Table {
			return encryptedTable([]netip.Prefix{prefix("10.0.3.0/24"), prefix("fd00:3::/64")})
		},
		"host with uplinks": func(int) nft.Table {
			p := netip.MustParsePrefix
			return hostTable(up, networks, p("2001:db8::/64"), p("192.0.2.1/32"), p("198.51.100.0/25"))
		},
		"fabric without networks": func(uplink int) nft.Table { return fabricTable(overlay.Desired{}, uplink, false) },
		"fabric":                  func(uplink int) nft.Table { return fabricTable(networks, uplink, false) },
		"fabric with IPVS": func(uplink int) nft.Table {
			return fabricTable(networks, uplink, nft.WritesHeaders())
		},
	} {
		t.Run(name, func(t *testing.T) {
			ns := kerneltest.NewNamespace(t)
			ns.With(func(c *nl.Conn) error {
				if err := c.AddVeth(1500, nl.Veth{Name: UplinkName}, nl.Veth{Name: "peer"}); err != nil {
					return err
				}
				conn, err := nft.Open(c.NS())
				if err != nil {
					return err
				}
				defer conn.Close()
				want := tables(ns.Link(UplinkName).Index)
				if _, err := conn.Ensure(context.Background(), &nft.Memo{}, want); err != nil {
					return err
				}
				ns.Saved(t)
				ctx, changes := plan.Follow(context.Background())
				_, err = conn.Ensure(ctx, &nft.Memo{}, want)
				isOfLive := func(line string) bool { return strings.Contains(line, " live ") } // see nft.Live
				if lines := slices.DeleteFunc(changes.Lines(), isOfLive); len(lines) > 0 {
					t.Errorf("the daemon changes the loaded tables: %q", lines)
				}
				return err
			})
		})
	}
}
