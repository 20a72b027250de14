package sandbox

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// HostLinks returns the devices of the caller's namespace that can be parents. Those with addresses come first.
func HostLinks() ([]model.HostLink, error) {
	host, err := nl.Open("")
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return parentsOf(host)
}

func parentsOf(host *nl.Conn) ([]model.HostLink, error) {
	links, linksErr := host.Links()
	addrs, addrsErr := host.LinkAddrs(0)
	var addressed, bare []model.HostLink
	for _, l := range links {
		parent := model.HostLink{Name: l.Name}
		for _, a := range addrs {
			if ip := a.Prefix.Addr(); a.Index == l.Index && ip.Is4() && ip.IsGlobalUnicast() {
				parent.Addrs = append(parent.Addrs, a.Prefix)
			}
		}
		switch {
		case !l.Up, l.MAC.IsZero(), l.Master != 0, isOurs(l):
		case parent.Addrs != nil:
			addressed = append(addressed, parent)
		case l.Kind != "veth": // such pairs come and go with the containers of other engines
			bare = append(bare, parent)
		}
	}
	return append(addressed, bare...), cmp.Or(linksErr, addrsErr)
}

// parentIn returns the host's first device in a subnet.
func parentIn(host *nl.Conn, subnet netip.Prefix) (nl.Link, error) {
	parents, err := parentsOf(host)
	i := slices.IndexFunc(parents, func(l model.HostLink) bool { return l.In(subnet) })
	if err != nil || i < 0 {
		return nl.Link{}, cmp.Or(err, fmt.Errorf("this host has no interface in %s to be the parent", subnet))
	}
	return must(host, parents[i].Name)
}

// probe returns an error if an address of a new interface is in use on the parent's LAN (RFC 5227 section 2.1, RFC 4862
// section 5.4). It asks from the parent's MAC: an earlier task has that of the interface, and a switch would send its
// frames here.
func (s *Sandboxes) probe(parent nl.Link, i Interface) error {
	if !parent.Running {
		return fmt.Errorf("the parent %s has no carrier", parent.Name)
	}
	host := floatingkernel.Host{NS: s.cfg.HostNS}
	view, err := host.Read()
	if err != nil {
		return err
	}
	var addrs []netip.Addr
	for _, p := range i.Addrs {
		addrs = append(addrs, p.Addr())
	}
	link := floating.Link{Index: parent.Index, Name: parent.Name, MAC: parent.MAC}
	users, err := host.Who(context.Background(), view, link, floating.Probe, addrs) // it takes 300 ms
	for _, a := range addrs {
		switch _, own := view.Uses(a); {
		case own:
			return &driver.Refusal{Text: fmt.Sprintf("%s is an address of this host", a)}
		case slices.Contains(users[a], i.MAC): // it may be about to go
			return fmt.Errorf("a container on another host still has %s on the LAN", a)
		case len(users[a]) > 0:
			return &driver.Refusal{Text: fmt.Sprintf("%s is in use on the LAN, by MAC %s", a, users[a][0])}
		}
	}
	return err
}

// Announce tells the LANs of a sandbox its addresses again. This corrects switches and hosts that have missed the first
// announcement, or have since heard another host.
func (s *Sandboxes) Announce(name string) error {
	in, err := nl.Open(s.Path(name))
	if err != nil {
		return err
	}
	defer in.Close()
	links, err := in.Links()
	if err != nil {
		return err
	}
	addrs, err := in.LinkAddrs(0)
	if err != nil {
		return err
	}
	var own []nl.Neigh
	for _, l := range links {
		for _, a := range addrs {
			if l.Alias == nl.LANAlias && a.Index == l.Index {
				own = append(own, nl.Neigh{Index: l.Index, MAC: l.MAC, Addr: a.Prefix.Addr()})
			}
		}
	}
	return in.Announce(own)
}
