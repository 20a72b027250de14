package kerneltest

import (
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestKernelSwitch(t *testing.T) {
	a, b := NewNamespace(t), NewNamespace(t)
	Switch(t, 1500, End{a, "eth0", []string{"192.0.2.1/24"}}, End{b, "eth0", []string{"192.0.2.2/24"}})
	var ln net.Listener
	a.Do(func() (err error) { ln, err = net.Listen("tcp4", "192.0.2.1:0"); return err })
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			_, _ = io.WriteString(c, c.RemoteAddr().String())
			c.Close()
		}
	}()
	var said []byte
	b.Do(func() error {
		c, err := net.Dial("tcp4", ln.Addr().String())
		if err != nil {
			return err
		}
		defer c.Close()
		said, err = io.ReadAll(c)
		return err
	})
	if !strings.HasPrefix(string(said), "192.0.2.2:") {
		t.Fatalf("the peer saw %q", said)
	}
}

// Count includes every earlier frame.
func TestKernelCaptureMissesNone(t *testing.T) {
	a, b := NewNamespace(t), NewNamespace(t)
	Veth(t, 1500, End{a, "eth0", []string{"192.0.2.1/24"}}, End{b, "eth0", []string{"192.0.2.2/24"}})
	wire, to := a.Capture("eth0"), netip.MustParseAddr("192.0.2.2")
	said := func(f []byte) bool { return f[len(f)-1] == mark && f[23] == unix.IPPROTO_UDP } // not the ICMP errors that quote them
	a.Say(to)
	wire.Await("datagrams", 1, said) // the first one waits for the neighbour's address
	for n := 2; n <= 200; n++ {
		a.Say(to)
		if wire.Count(said) != n {
			t.Fatalf("%d datagrams are captured, want %d", wire.Count(said), n)
		}
	}
}

func TestUnknownFeature(t *testing.T) {
	if err := Feature("telepathy").probe(); err == nil {
		t.Fatal("a feature that nobody can probe was found")
	}
}
