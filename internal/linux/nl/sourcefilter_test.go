package nl_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// The filter that stands in for a locked port passes the frames of one address, and none of an address that differs in
// any octet.
func TestKernelSourceFilter(t *testing.T) {
	kerneltest.Require(t, kerneltest.Bridge)
	node, box := kerneltest.NewNamespace(t), kerneltest.NewNamespace(t)
	kerneltest.Veth(t, 1500, kerneltest.End{NS: node, Name: "port", Addrs: []string{"192.0.2.1/24"}},
		kerneltest.End{NS: box, Name: "eth0", Addrs: []string{"192.0.2.2/24"}})
	port, eth := node.Link("port"), box.Link("eth0")
	box.With(func(c *nl.Conn) error {
		return c.SetNeighs([]nl.Neigh{{Index: eth.Index, MAC: port.MAC, Addr: netip.MustParseAddr("192.0.2.1")}})
	})
	var in net.PacketConn
	var out net.Conn
	node.Do(func() (err error) { in, err = net.ListenPacket("udp", "192.0.2.1:9"); return err })
	defer in.Close()
	box.Do(func() (err error) { out, err = net.Dial("udp", "192.0.2.1:9"); return err })
	defer out.Close()
	allow := func(mac model.MAC) (changes []string) {
		ctx, p := plan.Follow(t.Context())
		c, err := nl.OpenIn(ctx, node.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if err := c.EnsureSourceFilter(port.Index, mac); errors.Is(err, unix.ENOENT) {
			t.Skip("this kernel lacks sch_ingress or cls_bpf: ", err)
		} else if err != nil {
			t.Fatal(err)
		}
		return p.Lines()
	}
	for i := range eth.MAC {
		other := eth.MAC
		other[i] ^= 0x10
		allow(other)
		fmt.Fprint(out, "differs in octet ", i)
	}
	if first, second := allow(eth.MAC), allow(eth.MAC); len(first) != 1 || len(second) != 0 {
		t.Errorf("the first pass changes %q, the second %q", first, second)
	}
	fmt.Fprint(out, "allowed")
	if err := in.SetReadDeadline(time.Now().Add(testwait.Limit)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 64)
	if n, _, err := in.ReadFrom(buf); err != nil || string(buf[:n]) != "allowed" {
		t.Errorf("the first packet that arrives is %q: %v", buf[:n], err)
	}
}
