package sandbox

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// ensureInterface creates or repairs an interface and returns its index. have is the existing interface with its
// name.
func (w *wiring) ensureInterface(sandbox string, i Interface, have nl.Link) (int, error) {
	if w.adopted && have.Name != "" && !isOurs(have) && !belongs(have, sandbox, i) {
		return 0, errTaken(i.Name)
	}
	if i.Macvlan.Parent != "" {
		return w.ensureMacvlan(sandbox, i, have)
	}
	if w.fabric == nil {
		return 0, fmt.Errorf("the fabric is not there yet")
	}
	bridge, err := w.bridge(i.VNI)
	if err != nil {
		return 0, err
	}
	port, ok, err := w.fabric.Link(portName(sandbox, i.VNI))
	if err != nil {
		return 0, err
	}
	// The alias of the port has the sandbox and the interface, and the name of the port depends on the network. If
	// both ends match, they belong together.
	if have.Name == "" || !ok || port.Alias != w.mark(sandbox, i) || have.Alias != aliasIn(sandbox, i) {
		if have, port, err = w.connect(sandbox, i, have, port); err != nil || w.plan.IsDry() {
			return 0, err
		}
	}
	if err := w.ensurePort(i, port, bridge); err != nil {
		return 0, err
	}
	toAnnounce, err := w.ensureInside(i, have)
	if err != nil || w.plan.IsDry() {
		return have.Index, err
	}
	if !w.given.has(i, have) && (!have.Up || !port.Up) {
		if err := w.in.AwaitRunning(have.Index); err != nil {
			return 0, err
		}
		if err := w.fabric.AwaitRunning(port.Index); err != nil { // the bridge forwards packets now
			return 0, err
		}
	}
	return have.Index, w.in.Announce(toAnnounce)
}

// aliasIn returns the alias of the sandbox's end. It contains the name of the port, which shows whether the interface
// moved to another network.
func aliasIn(sandbox string, i Interface) string { return markPrefix + portName(sandbox, i.VNI) }

// connect creates a new pair after removing the rest of an old one.
func (w *wiring) connect(sandbox string, i Interface, have, port nl.Link) (nl.Link, nl.Link, error) {
	if have.Name != "" {
		if err := w.in.DelLink(have.Name); err != nil {
			return have, port, err
		}
	}
	name := portName(sandbox, i.VNI)
	if err := w.fabric.DelLink(name); err != nil {
		return have, port, err
	}
	if err := w.fabric.AddVeth(i.MTU, nl.Veth{Name: name}, nl.Veth{Name: i.Name, MAC: i.MAC, NS: w.in.NS()}); err != nil {
		return have, port, err
	}
	if w.plan.IsDry() {
		return have, port, nil
	}
	port, err := must(w.fabric, name)
	if err != nil {
		return have, port, err
	}
	if have, err = must(w.in, i.Name); err != nil {
		return have, port, err
	}
	// Set the sandbox's alias first, because Delete finds the pair by it.
	if err := w.in.SetAlias(have.Index, aliasIn(sandbox, i)); err != nil {
		return have, port, err
	}
	return have, port, w.fabric.SetAlias(port.Index, w.mark(sandbox, i))
}

func must(c *nl.Conn, name string) (nl.Link, error) {
	l, ok, err := c.Link(name)
	if err == nil && !ok {
		err = fmt.Errorf("link %s, just made, is gone", name)
	}
	return l, err
}

// ensurePort connects the fabric's end to the bridge and sets its MAC address in the bridge's FDB. The bridge does
// not learn addresses from the sandbox, does not accept frames with other source addresses, and does not flood frames
// to it.
func (w *wiring) ensurePort(i Interface, port, bridge nl.Link) error {
	if port.MTU != i.MTU {
		if err := w.fabric.SetMTU(port.Index, i.MTU); err != nil {
			return err
		}
	}
	if port.Master != bridge.Index {
		if err := w.fabric.SetMaster(port.Index, bridge.Index); err != nil {
			return err
		}
	}
	entry := nl.Neigh{Index: port.Index, MAC: i.MAC}
	known, err := w.fabric.FDB(port.Index)
	if err != nil {
		return err
	}
	if !slices.Contains(known, entry) {
		if err := w.fabric.SetNeighs([]nl.Neigh{entry}); err != nil {
			return err
		}
	}
	if err := w.fabric.EnsurePort(port.Index, nl.Port{Isolated: i.Isolated, Locked: true}, i.MAC); err != nil {
		return err
	}
	if port.Up {
		return nil
	}
	return w.fabric.SetUp(port.Index)
}

// disableIPv6 returns the value of disable_ipv6 for an interface. On a network without IPv6, the interface gets no
// link-local address, and the kernel sends no packets for it.
func disableIPv6(i Interface) string {
	if slices.ContainsFunc(i.Addrs, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		return "0"
	}
	return "1"
}

// ensureInside configures the sandbox's end. toAnnounce are addresses that are new or have moved. They must be announced,
// because other members may have old neighbour entries.
func (w *wiring) ensureInside(i Interface, l nl.Link) (toAnnounce []nl.Neigh, err error) {
	if l.MTU != i.MTU && i.MTU != 0 && !w.given.keepsMTU(i, l) {
		if err := w.in.SetMTU(l.Index, i.MTU); err != nil {
			return nil, err
		}
	}
	if w.given.has(i, l) {
		return nil, nil
	}
	mac, moved := l.MAC, false
	if l.MAC != i.MAC && !i.MAC.IsZero() {
		if err := w.in.SetMAC(l.Index, i.MAC); err != nil {
			return nil, err
		}
		mac, moved = i.MAC, true
	}
	if err := w.in.Sysctls(w.interfaceSysctls(i)); err != nil {
		return nil, err
	}
	have, err := w.in.Addrs(l.Index)
	if err != nil {
		return nil, err
	}
	for _, p := range i.Addrs {
		there := slices.Contains(have, p)
		if !there || moved {
			toAnnounce = append(toAnnounce, nl.Neigh{Index: l.Index, MAC: mac, Addr: p.Addr()})
		}
		if !there {
			if err := w.in.AddAddr(l.Index, p); err != nil {
				return nil, err
			}
		}
	}
	for _, p := range have {
		if !slices.Contains(i.Addrs, p) && (w.given == nil || slices.Contains(w.given.Interfaces[l.Index].Addrs, p)) {
			if err := w.in.DelAddr(l.Index, p); err != nil {
				return nil, err
			}
		}
	}
	if l.Up {
		return toAnnounce, nil
	}
	return toAnnounce, w.in.SetUp(l.Index)
}
