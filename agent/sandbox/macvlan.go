package sandbox

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// parentMark is the alias of a VLAN device that we created for macvlan networks.
const parentMark = markPrefix + "vlan"

// maxVLAN is the highest VLAN id (IEEE 802.1Q, 9.6: 4095 is reserved).
const maxVLAN = 4094

// aliasMacvlan returns the alias of a macvlan interface. It contains the attributes that cannot be changed, so that a
// different setting is noticed. On a network of the cluster, an interface keeps the parent with which it began.
func aliasMacvlan(m Macvlan) string {
	if m.LAN {
		return nl.LANAlias
	}
	return markPrefix + "macvlan " + m.Mode + " " + m.Parent
}

// ensureMacvlan creates or repairs an interface on a network of the host.
func (w *wiring) ensureMacvlan(sandbox string, i Interface, have nl.Link) (int, error) {
	if have.Name != "" && (have.Kind != "macvlan" || have.Alias != aliasMacvlan(i.Macvlan)) {
		if err := w.in.DelLink(have.Name); err != nil {
			return 0, err
		}
		have = nl.Link{}
	}
	if i.Macvlan.Mode == "passthru" {
		i.MAC = [6]byte{} // a change would also change the parent's address
	}
	if have.Name == "" {
		var err error
		if w.plan.IsDry() {
			w.plan.Add("link %s type macvlan parent %s mode %s", i.Name, i.Macvlan.Parent, i.Macvlan.Mode)
			return 0, nil
		}
		if have, err = w.makeMacvlan(macvlanName(sandbox, i.Name), i); err != nil {
			return 0, err
		}
	}
	toAnnounce, err := w.ensureInside(i, have)
	if err != nil || w.plan.IsDry() {
		return have.Index, err
	}
	if !have.Up && !w.given.has(i, have) {
		if err := w.in.AwaitRunning(have.Index); err != nil {
			return 0, err
		}
	}
	return have.Index, w.in.Announce(toAnnounce)
}

// macvlanName returns the first name of an interface. Older kernels, such as 6.1, create it in the host's namespace,
// where its final name may be in use.
func macvlanName(sandbox, name string) string {
	return "mv" + model.ShortID(model.DeriveID("macvlan", sandbox, name))
}

func (w *wiring) makeMacvlan(name string, i Interface) (nl.Link, error) {
	host, err := nl.Open(w.sandboxes.cfg.HostNS)
	if err != nil {
		return nl.Link{}, err
	}
	defer host.Close()
	parent, err := ensureParent(host, i.Macvlan.Parent)
	if err == nil && i.Macvlan.LAN {
		err = w.sandboxes.probe(parent, i)
	}
	if err != nil {
		return nl.Link{}, err
	}
	if err := w.in.DelLink(name); err != nil { // left over from an interrupted creation
		return nl.Link{}, err
	}
	err = host.AddMacvlan(nl.Macvlan{Name: name, Parent: parent.Index, Mode: i.Macvlan.Mode, MAC: i.MAC, MTU: i.MTU}, w.in.NS())
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EINVAL) {
		return nl.Link{}, fmt.Errorf("%w: %s may be a bridge's port, or used alone by a container in mode passthru", err, parent.Name)
	}
	if err != nil {
		return nl.Link{}, err
	}
	l, err := must(w.in, name)
	if err != nil {
		return l, err
	}
	// Set the alias before the name, so that an interface with its final name is complete.
	if err := errors.Join(w.in.SetAlias(l.Index, aliasMacvlan(i.Macvlan)), w.in.Rename(l.Index, i.Name)); err != nil {
		return l, err
	}
	return must(w.in, i.Name)
}

// EnsureParent creates the VLAN device that is the parent of a macvlan network, if it is missing. If the parent is
// missing and cannot be created, it returns an error.
func (s *Sandboxes) EnsureParent(_ context.Context, parent string) error {
	host, err := nl.Open(s.cfg.HostNS)
	if err != nil {
		return err
	}
	defer host.Close()
	_, err = ensureParent(host, parent)
	return err
}

func ensureParent(host *nl.Conn, name string) (nl.Link, error) {
	if subnet, err := netip.ParsePrefix(name); err == nil {
		return parentIn(host, subnet)
	}
	l, ok, err := host.Link(name)
	if err != nil {
		return l, err
	}
	if ok && (l.Up || l.Alias != parentMark) {
		return l, nil
	}
	if !ok {
		if l, err = makeVLAN(host, name); err != nil {
			return l, err
		}
	}
	return l, host.SetUp(l.Index)
}

// makeVLAN creates the device DEVICE.ID.
func makeVLAN(host *nl.Conn, name string) (nl.Link, error) {
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 {
		return nl.Link{}, fmt.Errorf("this host has no interface %q to be the parent: name another", name)
	}
	id, err := strconv.Atoi(name[dot+1:])
	if err != nil || id < 1 || id > maxVLAN {
		return nl.Link{}, fmt.Errorf("this host has no interface %q to be the parent, nor can it be made: %q is not a VLAN, a number from 1 to %d", name, name[dot+1:], maxVLAN)
	}
	under, ok, err := host.Link(name[:dot])
	if err != nil {
		return nl.Link{}, err
	}
	if !ok {
		return nl.Link{}, fmt.Errorf("this host has no interface %q to make the VLAN %d of, for the parent %q: name another", name[:dot], id, name)
	}
	if err := host.AddVLAN(name, under.Index, id); err != nil {
		return nl.Link{}, err
	}
	l, err := must(host, name)
	if err != nil {
		return l, err
	}
	return l, host.SetAlias(l.Index, parentMark)
}

// PruneParents removes the VLAN devices that we created and that are no longer the parent of a network.
func (s *Sandboxes) PruneParents(_ context.Context, parents []string) error {
	host, err := nl.Open(s.cfg.HostNS)
	if err != nil {
		return err
	}
	defer host.Close()
	return host.DelLinksIf(func(l nl.Link) bool {
		return l.Alias == parentMark && l.Kind == "vlan" && !slices.Contains(parents, l.Name)
	})
}
