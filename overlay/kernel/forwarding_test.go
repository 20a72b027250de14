package kernel

import (
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// Without the host's table, forwarding would make the host a router.
func TestKernelForwardingWaitsForTheHostsTable(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.Namespaces, kerneltest.Bridge, kerneltest.NFTables, kerneltest.IPv6)
	host := kerneltest.NewNamespace(t)
	host.With(func(c *nl.Conn) error {
		return c.Sysctls([][2]string{{ipForward, "0"}, {nl.DefaultForwarding, "0"}, {allForwarding6, "0"}})
	})
	forwarding := func() (got families) {
		host.With(func(c *nl.Conn) error {
			got = families{sysctlIs(c, "net/ipv4/conf/"+HostLink+"/forwarding", "1"), sysctlIs(c, allForwarding6, "1")}
			return nil
		})
		return got
	}
	release := host.OwnTable(byte(nft.INet), HostTable)
	f := New(Config{HostNS: host.Path, NetnsDir: t.TempDir()})
	t.Cleanup(func() {
		if err := f.Remove(t.Context()); err != nil {
			t.Error(err)
		}
	})
	d := overlay.Desired{Networks: []overlay.Network{{
		VNI: model.FirstLocalSwitch, MTU: 1500, MAC: model.MAC{2, 0, 0, 0, 0, 1},
		Addrs: []netip.Prefix{netip.MustParsePrefix("172.18.0.1/24"), netip.MustParsePrefix("fd18::1/64")},
	}}}
	if _, err := f.Reconcile(t.Context(), d); err == nil || forwarding() != (families{}) {
		t.Errorf("while the kernel refuses the table, the host forwards %+v: %v", forwarding(), err)
	}
	release()
	if _, err := f.Reconcile(t.Context(), d); err != nil || forwarding() != (families{ipv4: true, ipv6: true}) {
		t.Errorf("with the table, the host forwards %+v: %v", forwarding(), err)
	}
}
