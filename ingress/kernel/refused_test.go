package kernel

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// If a port has no backends, each client is refused at once, even if many connect at the same time. Without a
// refusal, a client would retry after one second, then after two more, and notice a new backend late.
func TestKernelConformanceEveryOneIsRefused(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
		c.desire("t1", model.DesireDraining)
		c.apply()
		const clients = 40
		wire := c.outside.Capture("eth0")
		for range clients {
			for _, n := range c.nodes {
				refused(t, c.outside, "tcp", n.under.String()+":8080")
			}
		}
		for _, n := range c.nodes {
			if got := wire.Count(synTo(n.under)); got != clients {
				t.Errorf("%d clients asked node %s %d times", clients, n.under, got)
			}
		}
	})
}

// synTo returns a filter for the SYN packets to an IPv4 address.
func synTo(to netip.Addr) func(frame []byte) bool {
	addr := to.As4()
	return func(f []byte) bool {
		return len(f) >= 54 && binary.BigEndian.Uint16(f[12:]) == unix.ETH_P_IP && f[23] == unix.IPPROTO_TCP && slices.Equal(f[30:34], addr[:]) && f[47]&0x3f == 0x02
	}
}
