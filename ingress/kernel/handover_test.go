package kernel

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ingress/kernel/ipvs"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// When IPVS forgets a closed connection, it deletes whichever conntrack entry has the same addresses and ports
// (ip_vs_conn_drop_conntrack). That may be a later connection which nftables has balanced. The manual states this limit,
// and this test shows its extent: only a client that has reused its source port is affected.
func TestKernelIPVSLeavesAPortToNFTables(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	c := newClusterOver(t, 2, func() Balancer { return NewIPVS(ipvs.RoundRobin, nil) })
	first := swarmnet.PortSpec{Protocol: swarmnet.TCP, Published: 8080, Target: 80, Mode: swarmnet.PublishIngress}
	second := first
	second.Published = 8081
	connect := func(from string) net.Conn {
		conn, err := dial(c.outside, "tcp", from, c.nodes[0].under.String()+":8080")
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			_, _, err = say(conn)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	succeed := func(old, next swarmnet.TaskID, addr string) {
		serve(t, c.task("web", next, 1, "app", addr), string(next), 80)
		c.desire(old, swarmnet.DesireDraining)
		c.apply()
	}

	c.service("web", "10.0.1.200", first)
	serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
	closed := connect(":40000").(*net.TCPConn)
	if err := errors.Join(closed.SetLinger(0), closed.Close()); err != nil { // without TIME_WAIT, the port is free at once
		t.Fatal(err)
	}
	succeed("t1", "t2", "10.0.1.12")
	before := connect(":40001")

	c.service("web", "10.0.1.200", first, second) // both have the same target
	c.apply()
	reused, after := connect(":40000"), connect(":40002")
	succeed("t2", "t3", "10.0.1.13") // a connection that is balanced again cannot return to t2
	c.remove("t1")                   // IPVS forgets its connections now, instead of after their timeout
	c.apply()

	testwait.NoError(t, "the connection from the reused port to be reset", func() error {
		if _, _, err := say(reused); !errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("its error is %v", err)
		}
		return nil
	})
	for when, conn := range map[string]net.Conn{"before": before, "after": after} {
		if name, _, err := say(conn); err != nil || name != "t2" {
			t.Errorf("the connection from %s the change was answered by %q: %v", when, name, err)
		}
	}
}
