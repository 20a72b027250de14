package kernel

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == wireguard.Command {
		os.Exit(wireguard.Main(os.Args[2:], os.Stderr))
	}
	m.Run()
}

// newKey gives the node another WireGuard key.
func (n *testNode) newKey() {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		n.c.t.Fatal(err)
	}
	node, public := n.c.set.Nodes[n.id], key.PublicKey()
	node.Description.WireGuardPubKey = public[:]
	n.key, n.c.set.Nodes[n.id] = key, node
}

func (n *testNode) privateKey([32]byte) [32]byte { return n.key }

// An encrypted network and its published ports work without VXLAN on the underlay, also after a change of keys and the
// loss of the tunnel.
func TestKernelConformanceEncrypted(t *testing.T) {
	t.Parallel()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	t.Log("WireGuard:", wireguard.Implementation())
	overReturnPaths(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		entry := c.nodes[0]
		wire := entry.host.Capture("eth0")
		app := c.set.Networks["app"]
		app.Spec.Encrypted, app.Encrypted = true, true
		c.set.Networks["app"], c.set.Cluster.Encryption = app, model.Encryption{}.WithDefaults()
		entry.newKey()
		c.nodes[1].newKey()
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.service("client", "10.0.1.201")
		caller := c.task("client", "t1", 0, "app", "10.0.1.11")
		serve(t, c.task("web", "t2", 1, "app", "10.0.1.12"), "t2", 80)
		works := func(when string) {
			c.apply()
			ask(t, caller, "tcp", "10.0.1.12:80")
			for to, as := range map[string]string{"192.0.2.1:8080": outsideAddr, entry.entry6(8080): outsideAddr6} {
				if _, saw := ask(t, c.outside, "tcp", to); saw.Addr().String() != as {
					t.Errorf("%s: the task sees %s, want %s", when, saw, as)
				}
			}
			c.settled(when)
			ctx, p := plan.Dry(context.Background())
			_, err := entry.fabric.Reconcile(ctx, overlay.Compute(entry.view(), underlayMTU, 0))
			if err != nil || len(p.Lines()) > 0 {
				t.Errorf("%s: another pass would change %v, %v", when, p.Lines(), err)
			}
		}
		works("at first")
		c.nodes[1].newKey()
		works("with a new key")
		crypt := kerneltest.Adopt(t, filepath.Join(filepath.Dir(entry.fabric.Path()), overlaykernel.CryptName))
		crypt.With(func(c *nl.Conn) error { return c.DelLink(wireguard.LinkName) })
		caller.Say(netip.MustParseAddr("10.0.1.12"))
		works("with a new device")
		udpTo := func(port uint16) int {
			return wire.Count(func(f []byte) bool {
				return len(f) > 42 && f[12] == 8 && f[23] == 17 && uint16(f[36])<<8|uint16(f[37]) == port
			})
		}
		if vx, wg := udpTo(model.DefaultDataPathPort), udpTo(model.DefaultEncryptionPort); vx > 0 || wg == 0 {
			t.Errorf("%d frames of VXLAN and %d of WireGuard", vx, wg)
		}
	})
}

// Connections work after each half of each node's pass, in every step of a change of encryption. The networks begin
// encrypted, so that each kind of VXLAN device gets each name.
func TestKernelConformanceEncryptionChanges(t *testing.T) {
	t.Parallel()
	if wireguard.Implementation() == "" {
		t.Skip("neither WireGuard nor /dev/net/tun is available")
	}
	overReturnPaths(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.bothFamilies()
		entry := c.nodes[0]
		ingress, _ := c.set.IngressNetwork()
		setNetworks := func(encrypted, switching bool, ids ...model.NetworkID) {
			for _, id := range ids {
				n := c.set.Networks[id]
				n.Encrypted, n.Switching = encrypted, switching
				c.set.Networks[id] = n
			}
			c.set.Cluster.Encryption = model.Encryption{}
			if encrypted || switching {
				c.set.Cluster.Encryption = model.Encryption{}.WithDefaults()
			}
		}
		setNetworks(true, false, "app", ingress.ID)
		entry.newKey()
		c.nodes[1].newKey()
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		c.service("client", "10.0.1.201")
		caller := c.task("client", "t1", 0, "app", "10.0.1.11")
		serve(t, c.task("web", "t2", 1, "app", "10.0.1.12"), "t2", 80)
		c.apply()
		conns := []net.Conn{
			keep(t, caller, ":0", "10.0.1.12:80"), keep(t, caller, ":0", "192.0.2.1:8080"),
			keep(t, c.outside, ":0", "192.0.2.1:8080"), keep(t, c.outside, "[::]:0", entry.entry6(8080)),
		}
		change := func(to bool, ids ...model.NetworkID) {
			for i, step := range []struct{ encrypted, switching bool }{{!to, true}, {to, true}, {to, false}} {
				t.Logf("step %d of %v to encrypted=%v", i+1, ids, to)
				setNetworks(step.encrypted, step.switching, ids...)
				for _, n := range c.nodes {
					if _, err := n.fabric.Reconcile(t.Context(), overlay.Compute(n.view(), underlayMTU, 0)); err != nil {
						t.Fatal(err)
					}
					stillAnswer(t, conns...)
					n.reconcile()
					stillAnswer(t, conns...)
				}
				c.settled("after the step")
			}
		}
		change(false, "app", ingress.ID)
		change(true, "app")
		change(false, "app")
		change(true, "app", ingress.ID)
	})
}
