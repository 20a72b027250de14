package nl_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
)

// When AddAddr returns, an IPv6 address is local, although the kernel does this with a delay.
func TestKernelAddressIsOwnAtOnce(t *testing.T) {
	kerneltest.Require(t, kerneltest.IPv6)
	var wg sync.WaitGroup
	for range 8 { // the delay grows when namespaces compete for the kernel's lock
		wg.Go(func() { t.Run("namespace", addsAndAsks) })
	}
	wg.Wait()
}

func addsAndAsks(t *testing.T) {
	ns := kerneltest.NewNamespace(t)
	ns.With(func(c *nl.Conn) error {
		if err := c.AddVeth(1500, nl.Veth{Name: "eth0"}, nl.Veth{Name: "peer"}); err != nil {
			return err
		}
		return errors.Join(c.SetUp(ns.Link("peer").Index), c.SetUp(ns.Link("eth0").Index))
	})
	eth0 := ns.Link("eth0")
	ns.With(func(c *nl.Conn) error {
		for i := range 100 {
			p := netip.MustParsePrefix(fmt.Sprintf("fd00:%x::1/64", i+1))
			if err := c.AddAddr(eth0.Index, p); err != nil {
				return err
			}
			ns.Do(func() error { return asksItself(p.Addr()) })
		}
		return nil
	})
}

func asksItself(a netip.Addr) error {
	l, err := net.Listen("tcp6", netip.AddrPortFrom(a, 0).String())
	if err != nil {
		return err
	}
	defer l.Close()
	c, err := net.Dial("tcp6", l.Addr().String())
	if err != nil {
		return err
	}
	return c.Close()
}
