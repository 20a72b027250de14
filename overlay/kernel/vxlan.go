package kernel

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// A network has a plain VXLAN device or an encrypted one, and both while its encryption changes. The namespace of a
// device's socket decides its kind. Its name does not: see overlay.VXLANNames.

// FindVXLAN returns a network's VXLAN device in the fabric. If there are two, encrypted chooses one.
func FindVXLAN(fabric *nl.Conn, vni model.VNI, encrypted bool) (found nl.Link, ok bool, err error) {
	for _, name := range overlay.VXLANNames(vni) {
		l, exists, err := fabric.Link(name)
		if err != nil {
			return found, false, err
		}
		if !exists {
			continue
		}
		found, ok = l, true
		if l.VXLAN != nil && overlay.IsTunnelAddr(l.VXLAN.Local) == encrypted {
			break
		}
	}
	return found, ok, nil
}

// vxlanOfKind returns the plain or the encrypted device of a network. ok is false if it has no such device.
func (c *conns) vxlanOfKind(vni model.VNI, encrypted bool) (l nl.Link, ok bool, err error) {
	for _, name := range overlay.VXLANNames(vni) {
		l, ok, err = c.fabric.Link(name)
		if err != nil || ok && c.hasSocketInTunnelFunc()(l) == encrypted {
			return l, ok, err
		}
	}
	return l, false, nil
}

// wantedVXLAN has the settings of a device that cannot be changed once it exists.
type wantedVXLAN struct {
	nl.VXLAN
	encrypted bool
}

// wantedVXLANs returns the devices of an object of KindDevices.
func wantedVXLANs(o overlay.Object) []wantedVXLAN {
	first := wantedVXLAN{nl.VXLAN{VNI: o.VNI, Local: o.VTEP, Port: o.Port, Proxy: true}, o.Encrypted}
	if !o.SecondVTEP.IsValid() {
		return []wantedVXLAN{first}
	}
	second := first
	second.Local, second.encrypted = o.SecondVTEP, true
	return []wantedVXLAN{first, second}
}

// ensureVXLANs gives a network the VXLAN devices of o. Those that it keeps carry their traffic without a pause.
func (c *conns) ensureVXLANs(bridge nl.Link, o overlay.Object) error {
	missing := wantedVXLANs(o)
	var kept []nl.Link
	var freeNames []string
	for _, name := range overlay.VXLANNames(o.VNI) {
		l, exists, err := c.fabric.Link(name)
		if err != nil {
			return err
		}
		// An encrypted device must have its UDP socket in the tunnel's namespace, and no other may.
		at := -1
		if exists && l.VXLAN != nil {
			at = slices.Index(missing, wantedVXLAN{*l.VXLAN, c.hasSocketInTunnelFunc()(l)})
		}
		if at >= 0 {
			kept, missing = append(kept, l), slices.Delete(missing, at, at+1)
			continue
		}
		if exists {
			if err := c.fabric.DelLink(name); err != nil {
				return err
			}
		}
		freeNames = append(freeNames, name)
	}
	// The kept device comes first, so that it is isolated before a second one is up.
	for _, l := range kept {
		if err := c.connectVXLAN(l, bridge, o); err != nil {
			return err
		}
	}
	for i, want := range missing {
		l, err := c.createVXLAN(freeNames[i], o.MTU, want)
		if err != nil {
			return err
		}
		if err := c.connectVXLAN(l, bridge, o); err != nil {
			return err
		}
	}
	return nil
}

// connectVXLAN makes a device a port of the bridge, and brings it up.
func (c *conns) connectVXLAN(l, bridge nl.Link, o overlay.Object) error {
	if l.MTU != o.MTU {
		if err := c.fabric.SetMTU(l.Index, o.MTU); err != nil {
			return err
		}
	}
	if l.Master != bridge.Index {
		if err := c.fabric.SetMaster(l.Index, bridge.Index); err != nil {
			return err
		}
	}
	// Flood is about unicast frames for unknown MACs. With multicast, the device would copy those to every node.
	if err := c.fabric.SetPort(l.Index, nl.Port{Flood: !o.Multicast, Isolated: o.Isolated}); err != nil {
		return err
	}
	return c.fabric.SetUp(l.Index)
}

// createVXLAN creates a device in the fabric. Its UDP socket is in the host's namespace, or for an encrypted one in the
// tunnel's.
func (c *conns) createVXLAN(name string, mtu int, want wantedVXLAN) (nl.Link, error) {
	underlay := c.host
	if want.encrypted {
		var err error
		if underlay, err = nl.Open(c.cryptPath); err != nil {
			return nl.Link{}, err
		}
		defer underlay.Close()
	}
	if err := underlay.AddVXLAN(name, mtu, want.VXLAN, c.fabric.NS()); err != nil {
		return nl.Link{}, err
	}
	l, ok, err := c.fabric.Link(name)
	if !ok {
		err = cmp.Or(err, fmt.Errorf("VXLAN device %s, just made, is gone", name))
	}
	return l, err
}
