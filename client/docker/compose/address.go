package compose

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// chooseAddresses adds ipv4_address and ipv6_address to a spec. Swarm ignores these keys, so a service that cannot have
// its address is refused only on a macvlan network.
func (b *builder) chooseAddresses(s *Service) {
	for _, key := range networksOf(s.node) {
		declared := b.root.get("networks", key)
		name, _ := b.nameOf(key, declared)
		i := slices.IndexFunc(s.Spec.Networks, func(a model.NetworkAttachment) bool {
			return string(a.Network) == name
		})
		for _, field := range []string{"ipv4_address", "ipv6_address"} {
			n := s.node.get("networks", key, field)
			if n.str() == "" || i < 0 {
				continue
			}
			addr, _ := netip.ParseAddr(n.str())
			switch why := unchoosable(s.Spec, name, addr, field == "ipv6_address"); {
			case why == "":
				s.Spec.Networks[i].ChosenAddrs = append(s.Spec.Networks[i].ChosenAddrs, addr)
			case declared.get("driver").str() == model.DriverMacvlan:
				b.refuse(n.Place, "%s", why)
			default:
				b.warn(n.Place, "ignored: %s", why)
			}
		}
	}
}

// unchoosable returns the reason why a service cannot have an address on a network, or "".
func unchoosable(s model.ServiceSpec, network string, addr netip.Addr, is6 bool) string {
	switch {
	case !addr.IsGlobalUnicast(), addr.Is6() != is6, addr.Is4In6(), addr.Zone() != "":
		return "expected the address of a host in that family"
	case slices.Contains(driver.Predefined(), network):
		return "the nodes choose the addresses on the network " + network
	case s.Mode != model.Replicated, s.Replicas > 1:
		return "only a replicated service with one replica can choose its address"
	}
	return ""
}

func (b *builder) macvlanOptions(s *model.NetworkSpec, n *node) {
	macvlan := driver.Of(model.Network{Spec: *s}).WithoutRequired()
	known := map[string]string{}
	for _, name := range n.names() {
		named := func(o driver.Option) bool { return name == o.Name || name == o.Docker }
		if slices.ContainsFunc(macvlan.Options, named) {
			known[name] = n.get(name).text
		} else {
			b.foreignOption(s, name, n.get(name))
		}
	}
	var err error
	if s.Options, err = macvlan.Normalise(known); err != nil {
		b.refuse(n.Place, "%v", err)
	}
}
