package tcpreset

import (
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

func TestKernelNudgesHarmNoConnection(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:80", "[::1]:80"} {
		ns := kerneltest.NewNamespace(t)
		ns.With(func(c *nl.Conn) error { return c.SetUp(ns.Link("lo").Index) })
		var client, server net.Conn
		err := netns.Do(ns.Path, func() error {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return err
			}
			defer l.Close()
			if client, err = net.Dial("tcp", addr); err == nil {
				server, err = l.Accept()
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		defer server.Close()
		if err := Sockets(ns.Path, map[netip.Addr]bool{netip.MustParseAddrPort(addr).Addr(): true}); err != nil {
			t.Fatal(err)
		}
		testwait.Until(t, "both ends answer", func() bool { return counter(t, ns.Path, "TCPSYNChallenge") == "2" })
		if _, err := client.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(server, make([]byte, 1)); err != nil {
			t.Errorf("%s: %v", addr, err)
		}
	}
}

func counter(t *testing.T, ns, name string) string {
	var table []byte
	err := netns.Do(ns, func() (err error) { table, err = os.ReadFile("/proc/thread-self/net/netstat"); return err })
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(table), "\n")
	for i, field := range strings.Fields(lines[0]) {
		if field == name {
			return strings.Fields(lines[1])[i]
		}
	}
	return ""
}
