// Package kerneltest provides kernel tests with new network namespaces and checks for kernel features. A test never
// uses the machine's own network. It needs no root, because it can run in a user namespace.
package kerneltest

import (
	"net/netip"
	"path/filepath"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// NS is a network namespace that is removed at the end of its test.
type NS struct {
	Path string
	t    testing.TB
}

// NewNamespace creates a namespace with its loopback interface up. If this is not permitted, it skips the test.
func NewNamespace(t testing.TB) *NS {
	t.Helper()
	Require(t, Namespaces)
	dir := t.TempDir()
	if _, err := netns.Create(dir, "ns"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := netns.Delete(dir, "ns"); err != nil {
			t.Error(err)
		}
	})
	ns := &NS{filepath.Join(dir, "ns"), t}
	ns.With(func(c *nl.Conn) error { return ns.up(c, "lo") })
	return ns
}

// Adopt wraps an existing namespace, which the caller removes.
func Adopt(t testing.TB, path string) *NS { return &NS{path, t} }

// Do calls fn in the namespace. An error fails the test.
func (n *NS) Do(fn func() error) {
	n.t.Helper()
	if err := netns.Do(n.Path, fn); err != nil {
		n.t.Fatal(err)
	}
}

// With calls fn with a netlink connection in the namespace. An error fails the test.
func (n *NS) With(fn func(*nl.Conn) error) {
	n.t.Helper()
	c, err := nl.Open(n.Path)
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	if err := fn(c); err != nil {
		n.t.Fatal(err)
	}
}

// Link returns a link. If it does not exist, the test fails.
func (n *NS) Link(name string) (l nl.Link) {
	n.t.Helper()
	n.With(func(c *nl.Conn) (err error) {
		l, err = find(n.t, c, name)
		return err
	})
	return l
}

func find(t testing.TB, c *nl.Conn, name string) (nl.Link, error) {
	l, ok, err := c.Link(name)
	if err == nil && !ok {
		t.Fatalf("link %s is not there", name)
	}
	return l, err
}

func (n *NS) up(c *nl.Conn, name string) error {
	l, err := find(n.t, c, name)
	if err != nil {
		return err
	}
	return c.SetUp(l.Index)
}

// End is one end of a pair of interfaces: its namespace, name and addresses.
type End struct {
	NS    *NS
	Name  string
	Addrs []string // with prefix length
}

// Veth connects two namespaces by a pair of interfaces, which are up. mtu is in octets.
func Veth(t testing.TB, mtu int, a, b End) {
	t.Helper()
	a.NS.With(func(ac *nl.Conn) error {
		bc, err := nl.Open(b.NS.Path)
		if err != nil {
			return err
		}
		defer bc.Close()
		if err := ac.AddVeth(mtu, nl.Veth{Name: a.Name}, nl.Veth{Name: b.Name, NS: bc.NS()}); err != nil {
			return err
		}
		if err := a.configure(t, ac); err != nil {
			return err
		}
		return b.configure(t, bc)
	})
}

func (e End) configure(t testing.TB, c *nl.Conn) error {
	l, err := find(t, c, e.Name)
	if err != nil {
		return err
	}
	for _, a := range e.Addrs {
		if err := c.AddAddr(l.Index, netip.MustParsePrefix(a)); err != nil {
			return err
		}
	}
	return c.SetUp(l.Index)
}

// Switch connects namespaces by a bridge in its own namespace. Each gets one interface `eth0`.
func Switch(t testing.TB, mtu int, ends ...End) *NS {
	t.Helper()
	sw := NewNamespace(t)
	sw.With(func(c *nl.Conn) error {
		if err := c.AddBridge("switch", [6]byte{}, mtu); err != nil {
			return err
		}
		return sw.up(c, "switch")
	})
	bridge := sw.Link("switch").Index
	for i, e := range ends {
		port := "port" + string(rune('a'+i))
		Veth(t, mtu, e, End{NS: sw, Name: port})
		sw.With(func(c *nl.Conn) error { return c.SetMaster(sw.Link(port).Index, bridge) })
	}
	return sw
}
