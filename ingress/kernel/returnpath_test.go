package kernel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// A restarted daemon uses another return path. Connections continue, and no object of the old path is left.
func TestKernelReturnPathChanges(t *testing.T) {
	t.Parallel()
	if probedReturnPath() != ReturnByMAC {
		t.Skip("this kernel lets no user namespace write Ethernet headers")
	}
	c := newCluster(t, 2)
	c.returnBy(probedReturnPath())
	c.bothFamilies()
	c.service6("web", "10.0.1.200", web(model.PublishIngress)...)
	serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
	conn, err := dial(c.outside, "tcp", ":0", c.nodes[0].under.String()+":8080")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, by := range []ReturnPath{ReturnByRoute, ReturnByMAC, ReturnByRoute} {
		c.returnBy(by)
		for _, n := range c.nodes {
			if n.reconcile() == 0 {
				t.Errorf("%s: nothing changed", n.id)
			}
			n.fabricNS().With(func(conn *nl.Conn) error {
				for range 2 { // once by reading the routes, once from the cache
					all, err := conn.RoutesOfAllTables()
					if err != nil {
						return err
					}
					for _, r := range all {
						if isReplyTable(r.Table) && r.Table != uplinkTable && (r.Table == placeholderTable) != (by == ReturnByMAC) {
							t.Errorf("%s: left is %v in table %d", n.id, r, r.Table)
						}
					}
					n.reconcile()
				}
				return nil
			})
		}
		c.settled("after the change")
		if _, saw, err := say(conn); err != nil || saw.Addr().String() != outsideAddr {
			t.Errorf("the connection from before: saw %s, %v", saw, err)
		}
		ask(t, c.outside, "tcp", c.nodes[0].entry6(8080))
	}
}

// If the kernel refuses a table, the error is reported, and ports that do not need the table still work.
func TestKernelRefusedTableTakesNoPortWithIt(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.returnBy(probedReturnPath())
	c.service("web", "10.0.1.200", web(model.PublishIngress)...)
	n := c.nodes[0]
	serve(t, c.task("web", "t1", 0, "app", "10.0.1.11"), "t1", 80)
	for _, family := range []nft.Family{nft.Bridge, nft.INet} {
		if family == nft.Bridge && probedReturnPath() != ReturnByMAC {
			continue // only that return path has such a table
		}
		if err := n.mesh.Remove(context.Background()); err != nil {
			t.Fatal(err)
		}
		release := n.fabricNS().OwnTable(byte(family), tableName)
		if _, err := n.mesh.Reconcile(context.Background(), n.wanted()); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: the refusal is told as %v", family, err)
		}
		for _, network := range []string{"tcp", "udp"} {
			if name, saw := ask(t, c.outside, network, n.under.String()+":8080"); name != "t1" || saw.Addr().String() != outsideAddr {
				t.Errorf("%s refused: %s answered and saw %s", family, name, saw)
			}
		}
		release()
		if n.reconcile() == 0 {
			t.Errorf("%s: the table was not made when the kernel allowed it", family)
		}
		c.settled("after the refusal")
	}
}

// A cluster grows beyond maxPeersByRoute and shrinks. Connections continue, and no mark reaches the host with a VXLAN
// packet.
func TestKernelConformanceReturnPathFollowsTheSize(t *testing.T) {
	t.Parallel()
	overBalancers(t, func(t *testing.T, newCluster makeCluster) {
		c := newCluster(t, 2)
		c.returnBy(ReturnByFaster)
		c.service("web", "10.0.1.200", web(model.PublishIngress)...)
		serve(t, c.task("web", "t1", 1, "app", "10.0.1.11"), "t1", 80)
		far := c.nodes[1]
		conn := keep(t, c.outside, ":0", "192.0.2.1:8080")
		for _, peers := range []int{maxPeersByRoute, maxPeersByRoute + 1, 1} {
			for i := 3; i <= maxPeersByRoute+2; i++ {
				id, addr := model.NodeID(fmt.Sprint("node", i)), netip.AddrFrom4([4]byte{10, 255, 0, byte(i)})
				delete(c.set.Nodes, id)
				if i <= peers+1 {
					n := model.Node{ID: id, Index: uint16(i), Ingress: []netip.Prefix{netip.PrefixFrom(addr, 24)}}
					c.set.Nodes[id] = n
				}
			}
			c.apply()
			c.settled(fmt.Sprint("with ", peers, " peers"))
			far.host.With(func(conn *nl.Conn) error { // marked packets would go nowhere
				nowhere := nl.Route{Dst: netip.MustParsePrefix("0.0.0.0/0"), Index: far.host.Link("lo").Index, Table: 9}
				return errors.Join(conn.ReplaceRoute(nowhere),
					conn.AddRule(nl.Rule{Priority: 9, Mark: entryBit, Mask: entryBit, Table: 9}))
			})
			stillAnswer(t, conn, keep(t, c.outside, ":0", "192.0.2.1:8080"))
			byMAC := observe(t, far.fabric.Path(), nft.Bridge, tableName) != nil
			if byMAC != (peers > maxPeersByRoute && probedReturnPath() == ReturnByMAC) {
				t.Errorf("with %d peers, replies go by MAC: %v", peers, byMAC)
			}
		}
	})
}
