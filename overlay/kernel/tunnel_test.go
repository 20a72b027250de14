package kernel

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == wireguard.Command {
		os.Exit(wireguard.Main(os.Args[2:], os.Stderr))
	}
	m.Run()
}

// The host has a VPN with the name of the tunnel's device. That only matters for the WireGuard of older kernels.
func TestKernelTunnelBesideHostsWireGuard(t *testing.T) {
	t.Parallel()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	t.Log("WireGuard:", wireguard.Implementation())
	host, crypt := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	host.With(func(c *nl.Conn) error {
		if wireguard.Implementation() == wireguard.Kernel {
			return c.AddWireGuard(wireguard.LinkName, 1420, c.NS())
		}
		return c.AddBridge(wireguard.LinkName, model.MAC{}, 1420)
	})
	vpn := host.Link(wireguard.LinkName)
	d := wireguard.Device{HostNS: host.Path, NS: crypt.Path, Socket: filepath.Join(t.TempDir(), "s")}
	t.Cleanup(func() { _ = d.Remove() })
	crypt.With(func(c *nl.Conn) error {
		l, _, err := d.Ensure(c, overlay.Tunnel{Port: 51821, MTU: 1440}, [32]byte{8, 31: 64})
		if err != nil {
			return err
		}
		return c.SetUp(l.Index)
	})
	if got := d.Port(); got != 51821 {
		t.Errorf("the tunnel listens on port %d", got)
	}
	if err := d.Remove(); err != nil || d.Port() != 0 {
		t.Errorf("the tunnel is not removed: %v", err)
	}
	if now := host.Link(wireguard.LinkName); now.Index != vpn.Index || now.MTU != vpn.MTU {
		t.Errorf("the host's device was %+v, and is %+v", vpn, now)
	}
}
