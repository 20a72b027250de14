package kernel

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/ipvs"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// A client closes a connection that IPVS has balanced, and reuses its source port once nftables has taken over. The new
// connection must outlive IPVS's memory of the old one.
func TestKernelIPVSLeavesAPortToNFTables(t *testing.T) {
	t.Parallel()
	kerneltest.Require(t, kerneltest.IPVS)
	first := model.PortSpec{Protocol: model.TCP, Published: 8080, Target: 80, Mode: model.PublishIngress}
	second := first
	second.Published = 8081
	byIPVS := func() Balancer { return NewIPVS(ipvs.RoundRobin, nil) }
	const vip = "10.0.1.200"
	const open, reused, fresh = 40000, 40001, 40002 // source ports

	for _, move := range []struct {
		name      string
		do        func(*cluster)
		movesVIPs bool
	}{
		{name: "shared target", do: func(c *cluster) { c.service6("web", vip, first, second) }},
		{name: "affinity", do: func(c *cluster) { c.choose(byClient) }},
		{name: "restart", movesVIPs: true, do: func(c *cluster) {
			c.restartWith(func() Balancer { return NewNFTables(nil) })
		}},
	} {
		t.Run(move.name, func(t *testing.T) {
			c := newClusterOver(t, 2, byIPVS)
			c.bothFamilies()
			c.service6("web", vip, first)
			c.service6("client", "10.0.1.201")
			serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
			box, entry := c.task("client", "c1", 0, "app", "10.0.1.20"), c.nodes[0]
			apply := func() {
				c.apply()
				c.balance(0, "c1", box)
			}
			type way struct {
				from, balancer *kerneltest.NS
				to             string
			}
			fabric := entry.fabricNS()
			ways := []way{{c.outside, fabric, entry.under.String() + ":8080"}, {c.outside, fabric, entry.entry6(8080)}}
			if move.movesVIPs {
				ways = append(ways, way{box, box, vip + ":80"}, way{box, box, port6(six(vip), 80)})
			}
			connect := func(sourcePort int) (conns []net.Conn) {
				for _, w := range ways {
					conn, err := dial(w.from, "tcp", fmt.Sprint(":", sourcePort), w.to)
					if err == nil {
						t.Cleanup(func() { conn.Close() })
						_, _, err = say(conn)
					}
					if err != nil {
						t.Fatal(err)
					}
					conns = append(conns, conn)
				}
				return conns
			}
			reset := func(conns []net.Conn) { // without TIME_WAIT, the source port is free at once
				for _, conn := range conns {
					if err := errors.Join(conn.(*net.TCPConn).SetLinger(0), conn.Close()); err != nil {
						t.Fatal(err)
					}
				}
			}
			stayWithT1 := func(conns []net.Conn) {
				for _, conn := range conns {
					if name, _, err := say(conn); err != nil || name != "t1" {
						t.Errorf("%s to %s was answered by %q: %v", conn.LocalAddr(), conn.RemoteAddr(), name, err)
					}
				}
			}

			apply()
			before := connect(open)
			reset(connect(reused))
			move.do(c)
			apply()
			after := append(connect(reused), connect(fresh)...)
			c.settled("after the move")

			// A connection that is balanced again cannot return to t1.
			serve(t, c.task("web", "t2", 1, "app", "10.0.1.12"), "t2", 80)
			c.desire("t1", model.DesireDraining)
			apply()
			for _, w := range ways {
				testwait.NoError(t, "IPVS to know only the connections that it has open", func() error {
					list := ipvsConnections(w.balancer)
					knows := func(sourcePort int) bool { return strings.Contains(list, fmt.Sprintf(" %04X ", sourcePort)) }
					if !knows(open) || knows(reused) || knows(fresh) {
						return errors.New(list)
					}
					return nil
				})
			}
			stayWithT1(append(before, after...))

			reset(before)
			connect(open) // IPVS need not wait for its timeout now
			testwait.NoError(t, "the tables to go with the last connection of IPVS", func() error {
				apply()
				for _, w := range ways {
					for _, family := range []nft.Family{nft.IPv4, nft.IPv6} {
						if left := observe(t, w.balancer.Path, family, handoverTableName); left != nil {
							return errors.New(left.String())
						}
					}
				}
				return nil
			})
			stayWithT1(after)
		})
	}
}

// ipvsConnections returns the kernel's list of the connections that IPVS knows in a namespace.
func ipvsConnections(ns *kerneltest.NS) string {
	var list []byte
	ns.Do(func() (err error) {
		list, err = os.ReadFile("/proc/thread-self/net/ip_vs_conn")
		return err
	})
	return string(list)
}
