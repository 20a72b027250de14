package kernel

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

// The fabrics begin as an older daemon has left them. The upgrade keeps their VXLAN devices, and so loses no packet.
func TestKernelVXLANTakesFewConntrackEntries(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	c := newCluster(t, 2)
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
	for _, n := range c.nodes {
		n.fabricNS().With(func(c *nl.Conn) error { return c.Sysctl("net/ipv4/ip_local_port_range", "32768 60999") })
	}
	older, device := keep(t, c.outside, ":0", "192.0.2.1:8080"), c.nodes[0].fabricNS().Link("vx-4096")
	c.apply()
	stillAnswer(t, older)
	if is := c.nodes[0].fabricNS().Link("vx-4096"); is.Index != device.Index {
		t.Error("the VXLAN device was replaced")
	}
	connections := 3000
	if testenv.Quick() {
		connections = 300
	}
	for range connections {
		ask(t, c.outside, "tcp", "192.0.2.1:8080")
	}
	for _, n := range c.nodes {
		vxlan := 0
		n.host.With(func(conn *nl.Conn) error {
			_, err := conn.DeleteFlows(func(f nl.Flow) bool {
				if f.Dst.Port() == model.DefaultDataPathPort {
					vxlan++
				}
				return false
			})
			if all, limit := conn.CountFlows(); all < vxlan || limit < all {
				t.Errorf("%s counts %d of %d entries", n.id, all, limit)
			}
			return err
		})
		t.Logf("%s has %d entries of VXLAN", n.id, vxlan)
		if vxlan < 32 || vxlan > 200 {
			t.Error("want enough for ECMP, and at most 200 for one peer")
		}
	}
}
