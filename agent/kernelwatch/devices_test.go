package kernelwatch

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// The events of a network and a sandbox that come or go name these two, so that nothing else is read.
func TestKernelEventsNameTheirNetwork(t *testing.T) {
	kerneltest.Require(t, kerneltest.Bridge, kerneltest.VXLAN, kerneltest.NFTables)
	ctx, dir := context.Background(), t.TempDir()
	fabric := overlaykernel.New(overlaykernel.Config{HostNS: kerneltest.NewNamespace(t).Path, NetnsDir: dir})
	boxes := sandbox.New(sandbox.Config{NetnsDir: dir, FabricNS: fabric.Path()})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	apply := func(networks ...overlay.Network) {
		t.Helper()
		d := overlay.Desired{VTEP: netip.MustParseAddr("192.0.2.1"), Port: 4789, Networks: networks}
		_, err := fabric.Reconcile(ctx, d)
		must(err)
	}
	apply()
	defer func() { must(fabric.Remove(ctx)) }()
	inFabric := kerneltest.Adopt(t, fabric.Path())
	events, err := nl.ListenLinks(fabric.Path(), nl.Listen{Neighbours: true})
	must(err)
	defer events.Close()
	links := &devices{fabric: fabric.Path(), by: map[int]device{}}
	// check reads the events up to that of a new bridge. The kernel may report the carrier of the uplink at any time.
	check := func(what, last string) {
		t.Helper()
		uplink := inFabric.Link(overlaykernel.UplinkName).Index
		inFabric.With(func(c *nl.Conn) error { return c.AddBridge(last, model.GatewayMAC(98), 1500) })
		var all Change
		for done := false; !done; {
			must(events.Next(func(e nl.Event) {
				var c Change
				if !e.Renumbered && e.Index != uplink {
					links.classify(e, &c)
				}
				if c.Node {
					t.Errorf("%s: %+v concerns the whole node", what, e)
				}
				done = done || e.Name == last
				all.add(c)
			}))
		}
		if got := slices.Collect(maps.Keys(all.Sandboxes)); !all.Networks[7] || !slices.Equal(got, []string{"box"}) {
			t.Errorf("%s: networks %v, sandboxes %v", what, all.Networks, got)
		}
	}
	addr, remote := netip.MustParsePrefix("10.0.7.2/24"), netip.MustParseAddr("10.0.7.3")
	apply(overlay.Network{
		VNI: 7, MTU: 1450, MAC: model.GatewayMAC(7),
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.7.1/24"), netip.MustParsePrefix("fd00:7::1/64")},
		Remotes: []overlay.Remote{
			{MAC: model.MACFor(remote), Addrs: []netip.Addr{remote}, VTEP: netip.MustParseAddr("192.0.2.2")},
		},
	})
	must(boxes.Ensure(ctx, sandbox.Spec{Name: "box", Interfaces: []sandbox.Interface{
		{Name: "eth0", MAC: model.MACFor(addr.Addr()), Addrs: []netip.Prefix{addr}, MTU: 1450, VNI: 7},
	}}))
	check("they come", "br-98")
	must(boxes.Delete(ctx, "box"))
	apply()
	check("they go", "br-99")
}
