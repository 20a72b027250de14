package kernel

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// somePorts has ports of each protocol, on all host addresses and on one of each family, with no, one and three
// backends of both families.
func somePorts() (ports []ingress.Port) {
	backend := func(addr string) ingress.Backend {
		return ingress.Backend{Addr: netip.MustParseAddr(addr), Port: 80}
	}
	all := []ingress.Backend{backend("10.0.1.2"), backend("10.0.1.3"), backend("10.0.1.4"), backend("fd00::2"), backend("fd00::3")}
	published := uint16(8000)
	for _, proto := range []model.Protocol{model.TCP, model.UDP, model.SCTP} {
		for _, host := range []netip.Addr{{}, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")} {
			for _, backends := range [][]ingress.Backend{nil, all[:1], all} {
				published++
				ports = append(ports, ingress.Port{Protocol: proto, Published: published, HostIP: host, Backends: backends})
			}
			published++
			ports = append(ports, ingress.Port{
				Protocol: proto, Published: published, HostIP: host, Backends: all, Affinity: true,
				Ranks: []ingress.Rank{{Addr: all[0].Addr}, {Addr: all[3].Addr}},
			})
		}
	}
	return ports
}

// TestKernelSavedTablesLoad saves each of our tables with nft(8) and loads it again. nft rejects a file with any
// invalid rule. So a rule of ours that it cannot parse would also keep the host's own rules from loading.
func TestKernelSavedTablesLoad(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	cfg := Config{}.withDefaults()
	addr := netip.MustParseAddr
	mesh := ingress.Mesh{VNI: 4096, Peers: []ingress.Peer{{Node: 7, MAC: model.MAC{2, 0x42, 0, 0, 0, 7}}}}
	vips := ingress.VIPs{{Addr: addr("10.0.1.9"), Backends: []netip.Addr{addr("10.0.1.2"), addr("10.0.1.3")}}, {Addr: addr("10.0.1.10")},
		{Addr: addr("fd00::9"), Backends: []netip.Addr{addr("fd00::2")}}, {Addr: addr("fd00::a")}}
	called := map[ingress.PortKey]uint16{}
	for i, p := range somePorts() {
		called[p.Key()] = uint16(40000 + i)
	}
	mesh.Direct = []ingress.Direct{{VNI: 4097, Addr: addr("10.0.1.2")}, {VNI: 4097, Addr: addr("fd00::2")}}
	for _, prefix := range []string{"10.0.1.0/24", "fd00::/64"} {
		mesh.Subnets = append(mesh.Subnets, ingress.Subnet{VNI: 4097, Prefix: netip.MustParsePrefix(prefix)}, ingress.Subnet{VNI: 4098, Prefix: netip.MustParsePrefix(prefix), Closed: true})
	}
	host := []netip.Addr{addr("192.0.2.1"), addr("2001:db8::1")}
	mesh.IngressMembers, mesh.Standalone = []model.MAC{{2, 0x42, 10, 0, 0, 9}}, host
	fabric := fabricTable(cfg, mesh, replyDevices{bridge: 1}) // nft(8) needs an interface with that index, and lo has it
	for _, c := range []struct {
		name   string
		tables []nft.Table
	}{
		{"host without ports", []nft.Table{hostTable(cfg, nil, nil)}},
		{"host", []nft.Table{hostTable(cfg, somePorts(), called)}},
		{"host with public ranges", []nft.Table{withPrivateClients(hostTable(cfg, nil, nil), nil, []netip.Prefix{
			netip.MustParsePrefix("192.0.2.0/25"), netip.MustParsePrefix("2001:db8::/32"),
		})}},
		{"fabric without a mesh", []nft.Table{
			fabricTable(cfg, ingress.Mesh{}, replyDevices{}), bridgeTable(ReturnByRoute, ingress.Mesh{}),
		}},
		{"fabric", []nft.Table{fabric, bridgeTable(ReturnByRoute, mesh)}},
		{"source ports", []nft.Table{sourcePortsOf(cfg, 0, somePorts(), called).withMarkChain(fabric, cfg)}},
		{"fabric with answers by MAC", []nft.Table{bridgeTable(ReturnByMAC, mesh)}},
		{"balancer without ports", []nft.Table{portTable(cfg.FabricAddrs, nil)}},
		{"balancer", []nft.Table{portTable(cfg.FabricAddrs, somePorts())}},
		{"hairpin without ports", []nft.Table{hairpinTable(cfg.Uplink, ingress.Mesh{}, nil, nil)}},
		{"hairpin", []nft.Table{hairpinTable(cfg.Uplink, mesh, somePorts(), host)}},
		{"gateways", []nft.Table{withHostAsGateway(withGatewaysToHost(hairpinTable(cfg.Uplink, mesh, nil, host), cfg, mesh), cfg, mesh)}},
		{"sandbox without virtual addresses", []nft.Table{vipsTable(nil)}},
		{"sandbox", []nft.Table{vipsTable(vips)}},
		{"sandbox with IPVS", []nft.Table{markTable(newMarkTableInput(vips))}},
		{"balancer with IPVS", fallbackTableInput{}.tables()},
		{"ports after IPVS", portHandoverTables(cfg.FabricAddrs, somePorts(), true)},
		{"virtual addresses after IPVS", vipHandoverTables(vips, true)},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, table := range c.tables {
				if err := nft.Try(table); errors.Is(err, fs.ErrPermission) {
					t.Skip("this kernel refuses that table to an ordinary user")
				}
			}
			ns := kerneltest.NewNamespace(t)
			ensure := func() []string {
				ctx, changes := plan.Follow(context.Background())
				if err := withNFT(ns.Path, func(conn *nft.Conn) error {
					_, err := conn.Ensure(ctx, &nft.Memo{}, c.tables...)
					return err
				}); err != nil {
					t.Fatal(err)
				}
				return changes.Lines()
			}
			ensure()
			ns.Saved(t)
			changes := slices.DeleteFunc(ensure(), func(line string) bool { return strings.Contains(line, " live ") }) // see nft.Live
			if len(changes) > 0 {
				t.Errorf("the daemon changes the loaded tables: %q", changes)
			}
		})
	}
}

// TestKernelSavedPortsAreFree boots a host with a saved copy of our table, without a daemon. A program can then use a
// port that was published before, until the daemon takes over the table.
func TestKernelSavedPortsAreFree(t *testing.T) {
	kerneltest.Require(t, kerneltest.NFTables)
	ns := kerneltest.NewNamespace(t)
	loopback := netip.MustParseAddr("127.0.0.1")
	backends := []ingress.Backend{{Addr: netip.MustParseAddr("10.0.1.2"), Port: 80}}
	ports := []ingress.Port{
		{Published: 8001}, {Published: 8002, Backends: backends}, {Published: 8003, HostIP: loopback}, {Published: 8004, HostIP: loopback, Backends: backends},
	}
	called := map[ingress.PortKey]uint16{ports[3].Key(): 40000}
	ensure := func() {
		put(t, ns.Path, hostTable(Config{}.withDefaults(), ports, called))
	}
	for _, p := range ports {
		ns.Do(func() error {
			ln, err := net.Listen("tcp4", netip.AddrPortFrom(netip.IPv4Unspecified(), p.Published).String())
			if err == nil {
				t.Cleanup(func() { ln.Close() })
			}
			return err
		})
	}
	check := func(when string, want bool) {
		for _, p := range ports {
			conn, err := dialBriefly(ns, netip.AddrPortFrom(loopback, p.Published).String())
			if err == nil {
				conn.Close()
			}
			if (err == nil) != want {
				t.Errorf("%s, the host's own server on port %d is reached: %v, want %v (%v)", when, p.Published, err == nil, want, err)
			}
		}
	}
	ensure()
	check("with the daemon's table", false)
	ns.Saved(t)
	check("with a saved copy", true)
	ensure()
	check("once the daemon took over", false)
}
