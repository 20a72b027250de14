package lab

import (
	"fmt"
	"net/netip"
	"sync"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// underlayMTU is the MTU of the underlay's links, in octets.
const underlayMTU = 1500

// links accesses the interfaces of the process's own network namespace by name.
type links struct {
	mu sync.Mutex
	c  *nl.Conn
}

func openLinks() (*links, error) {
	c, err := nl.Open("")
	if err != nil {
		return nil, err
	}
	return &links{c: c}, nil
}

func (l *links) close() { l.c.Close() }

// on calls do with an interface, which must exist.
func (l *links) on(name string, do func(nl.Link) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	link, there, err := l.c.Link(name)
	if err == nil && !there {
		err = fmt.Errorf("there is no interface %s", name)
	}
	if err != nil {
		return err
	}
	return do(link)
}

// createVeth creates a pair of interfaces. One end is in this namespace. The other, with the given MAC address, is in
// ns.
func (l *links) createVeth(name, peer string, mac model.MAC, ns *netns.Handle) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c.AddVeth(underlayMTU, nl.Veth{Name: name}, nl.Veth{Name: peer, MAC: mac, NS: ns})
}

func (l *links) createBridge(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c.AddBridge(name, model.MAC{}, underlayMTU)
}

// probeVXLAN returns an error if the kernel cannot create a VXLAN device.
func (l *links) probeVXLAN() error {
	const name = "probe"
	l.mu.Lock()
	defer l.mu.Unlock()
	probe := nl.VXLAN{VNI: 1, Local: netip.AddrFrom4([4]byte{127, 0, 0, 1}), Port: model.DefaultDataPathPort}
	if err := l.c.AddVXLAN(name, underlayMTU, probe, l.c.NS()); err != nil {
		return fmt.Errorf("this kernel has no VXLAN (%w): load it with `modprobe vxlan`, or run a kernel built with CONFIG_VXLAN", err)
	}
	return l.c.DelLink(name)
}

func (l *links) up(name string) error {
	return l.on(name, func(link nl.Link) error { return l.c.SetUp(link.Index) })
}

// setMaster makes an interface a port of a bridge. If bridge is empty, the interface is removed from its bridge.
func (l *links) setMaster(name, bridge string) error {
	return l.on(name, func(link nl.Link) error {
		if bridge == "" {
			return l.c.SetMaster(link.Index, 0)
		}
		b, _, err := l.c.Link(bridge)
		if err != nil {
			return err
		}
		return l.c.SetMaster(link.Index, b.Index)
	})
}

// moveIfPlugged moves an interface to another bridge, if it exists and is the port of one.
func (l *links) moveIfPlugged(name, bridge string) error {
	l.mu.Lock()
	link, there, err := l.c.Link(name)
	l.mu.Unlock()
	if err != nil || !there || link.Master == 0 {
		return err
	}
	return l.setMaster(name, bridge)
}

// addRoute adds a route through an interface, or replaces it.
func (l *links) addRoute(name string, r nl.Route) error {
	return l.on(name, func(link nl.Link) error {
		r.Index = link.Index
		return l.c.ReplaceStaticRoute(r)
	})
}

// setMTU sets the MTU of an interface in octets. The other end of a veth keeps its MTU, and larger packets are
// silently dropped between them.
func (l *links) setMTU(name string, mtu int) error {
	return l.on(name, func(link nl.Link) error { return l.c.SetMTU(link.Index, mtu) })
}

// segment sets the maximum number of segments in a packet that leaves an interface and is segmented later, like with
// offloading hardware.
func (l *links) segment(name string, segments int) error {
	return l.on(name, func(link nl.Link) error { return l.c.SetSegments(link.Index, segments) })
}

// remove deletes an interface. A missing interface is not an error.
func (l *links) remove(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c.DelLink(name)
}

func (l *links) addAddr(name string, p netip.Prefix) error {
	return l.on(name, func(link nl.Link) error { return l.c.AddAddr(link.Index, p) })
}
