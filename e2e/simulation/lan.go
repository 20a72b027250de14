package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

func lanAddr(last int) netip.Addr { return netip.AddrFrom4([4]byte{192, 168, 1, byte(last)}) }

// links returns the interfaces of a node. All nodes are on one LAN.
func (n *node) links() []model.HostLink {
	return []model.HostLink{{Name: "eth0", Addrs: []netip.Prefix{netip.PrefixFrom(lanAddr(2+n.at%8), 24)}}}
}

// RunOnLAN is RunWithData or RunWithMoves, with services that have chosen their addresses on a macvlan network.
// The simulated nodes do not probe the LAN, so the managers and the leases alone must keep two tasks apart.
func RunOnLAN(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.lan = model.NetworkID(s.id("network"))
	s.user(state.CreateNetwork{Network: model.Network{ID: s.lan, Spec: model.NetworkSpec{
		Name: "lan", Driver: model.DriverMacvlan, LAN: true,
		IPAM: []model.IPAMConfig{{Subnet: netip.PrefixFrom(lanAddr(0), 24)}},
	}}})
	s.run(time.Second)
	if seed%2 == 0 {
		return s.runVolumeUsers(8)
	}
	dns := model.DefaultServiceSpec()
	dns.Name = "dns"
	dns.Task.Container = &model.Container{Image: "x"}
	dns.Task.NodeLoss.FenceAfter = model.MinFenceAfter
	dns.Task.StopGracePeriod = time.Second
	dns.Update.Order = model.StartFirst
	dns.Update.FailureAction = model.FailureContinue
	dns = s.withAddress(dns)
	s.user(state.CreateService{Service: model.Service{ID: model.ServiceID(s.id("service")), Spec: dns}})
	return s.outagesAndUsers()
}

// drawAddress puts some of the services with one task on the LAN, if the schedule has one.
func (s *schedule) drawAddress(spec model.ServiceSpec) model.ServiceSpec {
	single := spec.Mode == model.Replicated && spec.Replicas == 1
	if s.lan == "" || !single || s.rnd.IntN(3) == 0 {
		return spec
	}
	return s.withAddress(spec)
}

func (s *schedule) withAddress(spec model.ServiceSpec) model.ServiceSpec {
	s.addresses++
	att := model.NetworkAttachment{Network: s.lan, ChosenAddrs: []netip.Addr{lanAddr(10 + s.addresses)}}
	spec.Networks = append(spec.Networks, att)
	return spec.WithLANDefaults(true)
}

// hasItsAddress checks that a workload starts with its chosen addresses. Without data, it must be the only one that has
// them. With data, only a user's release starts a second one.
func (c *dataChecks) hasItsAddress(l *workload) {
	for _, att := range l.task.Networks {
		for _, a := range att.ChosenAddrs {
			if !slices.Contains(l.addrs, netip.PrefixFrom(a, 24)) {
				c.w.fail("%s starts with %v, and has chosen %s", l.task.SlotName(), l.addrs, a)
			}
			if others := c.running(l); len(others) > 0 && !l.task.Spec.HasData() {
				c.w.fail("%s answers for %s on both %s and %s", l.task.ServiceName, a, l.n.name, others[0].n.name)
			}
		}
	}
}
