package simulation

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

func lanAddr(last int) netip.Addr { return netip.AddrFrom4([4]byte{192, 168, 1, byte(last)}) }

// links returns the interfaces of a node. All nodes are on one LAN.
func (n *node) links() []model.HostLink {
	return []model.HostLink{{Name: "eth0", Addrs: []netip.Prefix{netip.PrefixFrom(lanAddr(2+n.at%8), 24)}}}
}

// lanSpec returns a macvlan network, on which services choose their addresses. The simulated nodes do not probe the LAN,
// so the managers and the leases alone must keep two tasks apart.
func lanSpec() model.NetworkSpec {
	return model.NetworkSpec{
		Name: "lan", Driver: model.DriverMacvlan, LAN: true,
		IPAM: []model.IPAMConfig{{Subnet: netip.PrefixFrom(lanAddr(0), 24)}},
	}
}

// drawAddress puts some of the services with one task on the LAN, if the cluster has one.
func (d *driver) drawAddress(spec model.ServiceSpec) model.ServiceSpec {
	single := spec.Mode == model.Replicated && spec.Replicas == 1
	if !d.hasLAN || !single || spec.ChoosesAddresses() || !d.flag("lan", 2) {
		return spec
	}
	return d.withAddress(spec)
}

func (d *driver) withAddress(spec model.ServiceSpec) model.ServiceSpec {
	d.addresses++
	att := model.NetworkAttachment{Network: "lan", ChosenAddrs: []netip.Addr{lanAddr(10 + d.addresses)}}
	spec.Networks = append(spec.Networks, att)
	return spec
}

// hasItsAddress checks that a workload starts with its chosen addresses. Without data, it must be the only one that has
// them. With data, only a user's release starts a second one.
func (c *dataChecks) hasItsAddress(l *workload) {
	for _, att := range l.task.Networks {
		for _, a := range att.ChosenAddrs {
			if !slices.Contains(l.addrs, netip.PrefixFrom(a, 24)) {
				c.w.fail("%s starts with %v, and has chosen %s", l.task.SlotName(), l.addrs, a)
			}
			if others := c.beside(l); len(others) > 0 && !l.task.Spec.HasData() {
				c.w.fail("%s answers for %s on both %s and %s", l.task.ServiceName, a, l.n.name, others[0].n.name)
			}
		}
	}
}
