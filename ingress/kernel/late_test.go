package kernel

import (
	"net"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// moby#8795: a UDP client moves to another task at once. This must also work if the old task sends a last reply after
// its conntrack entry has been deleted. That reply looks like a new flow from the task to the client. It must not
// occupy the address and port to which the client sends.
func TestKernelConformanceLateReplyBlocksNoClient(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.service("dns", "10.0.1.200", model.PortSpec{Protocol: model.UDP, Published: 53, Target: 53, Mode: model.PublishIngress})
		goes := c.task("dns", "goes", 0, "app", "10.0.1.11")
		var pc net.PacketConn
		goes.Do(func() (err error) { pc, err = net.ListenPacket("udp4", ":53"); return err })
		defer pc.Close()
		const from = ":40000"
		to := c.nodes[0].under.String() + ":53"
		client, err := dial(c.outside, "udp", from, to)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		var saw net.Addr
		testwait.Until(t, "a question arrives", func() bool { // a packet may be lost
			if _, err := client.Write([]byte("hello\n")); err != nil {
				t.Fatal(err)
			}
			_ = pc.SetReadDeadline(time.Now().Add(askAgain))
			_, saw, err = pc.ReadFrom(make([]byte, 64))
			return err == nil
		})
		serve(t, c.task("dns", "stays", 1, "app", "10.0.1.12"), "stays", 53)
		c.desire("goes", model.DesireShutdown)
		c.apply()
		if _, err := pc.WriteTo([]byte("goes answers late\n"), saw); err != nil {
			t.Fatal(err)
		}
		name, _, err := say(client)
		if name != "stays" {
			t.Errorf("%q answers: %v", name, err)
		}
	})
}
