package stack

import (
	"context"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// Swarm and earlier releases ignore ipv4_address, and such stacks must keep working. So on overlay networks, the key is
// a wish until the service has got its address once. A wish replaces no task by itself, and never fails a deploy.

// lansOf returns the macvlan networks of a service whose networks are still names.
func (p *Plan) lansOf(s model.ServiceSpec) (out []model.NetworkSpec) {
	specs := map[string]model.NetworkSpec{}
	for _, n := range p.stack.Networks {
		specs[n.Spec.Name] = n.Spec
	}
	for _, n := range only(p.cluster.networks, func(n ops.Network) bool { return !n.Local }) {
		specs[n.Spec.Name] = n.Spec
	}
	for _, a := range s.Networks {
		if spec := specs[string(a.Network)]; spec.LAN {
			out = append(out, spec)
		}
	}
	return out
}

// sortAddresses takes the addresses that are only wishes out of a service's spec, and the ports that a LAN makes
// needless.
func (p *Plan) sortAddresses(s *service) {
	lans := len(p.lansOf(s.Spec))
	s.onLAN = lans > 0
	if onlyLANs := s.onLAN && lans == len(s.Spec.Networks); onlyLANs && len(s.Spec.Ports) > 0 {
		p.decide(s.At("ports"), "ignored: on a macvlan network, clients connect to the task's own address")
		s.Spec.Ports = nil
	}
	binding := s.onLAN || s.old != nil && s.old.Spec.ChoosesAddresses()
	if !binding && s.Spec.ChoosesAddresses() {
		s.wished = s.takeAddresses()
	}
}

// takeAddresses removes the chosen addresses from the spec, and returns those of each network.
func (s *service) takeAddresses() (taken [][]netip.Addr) {
	s.Spec.Networks = slices.Clone(s.Spec.Networks)
	for i, a := range s.Spec.Networks {
		taken = append(taken, a.ChosenAddrs)
		s.Spec.Networks[i].ChosenAddrs = nil
	}
	return taken
}

func (p *Plan) ignoreWishes(s *service, why string) {
	p.warn(s.At("networks"), "the address %s is ignored: %s", slices.Concat(s.wished...)[0], why)
	s.takeAddresses()
	s.wished = nil
}

// planAddresses grants the wishes that disturb nothing, and adds the defaults that the managers will.
func (p *Plan) planAddresses() {
	for _, s := range p.services {
		switch {
		case s.wished == nil:
		case s.Spec.Update.Order == model.StartFirst:
			p.ignoreWishes(s, "with the order start-first, two tasks run at once")
		case s.old != nil && !replacesTasks(s.old.Spec, s.Spec):
			p.ignoreWishes(s, "the running task stays until another of its settings changes, such as a label")
		}
		for i, addrs := range s.wished {
			s.Spec.Networks[i].ChosenAddrs = addrs
		}
		s.Spec = s.Spec.WithLANDefaults(s.onLAN)
		p.followFormerOwners(s)
	}
}

// followFormerOwners stores a service after those whose addresses it takes over.
func (p *Plan) followFormerOwners(s *service) {
	taken := func(a model.NetworkAttachment) bool {
		return slices.ContainsFunc(a.ChosenAddrs, func(addr netip.Addr) bool { return chooses(s.Spec, addr) })
	}
	for _, o := range p.services {
		hadIt := o.old != nil && slices.ContainsFunc(o.old.Spec.Networks, taken)
		if hadIt && !o.follows(s, map[*service]bool{}) {
			s.needs = append(s.needs, need{Need: compose.Need{Service: o.Spec.Name}, on: o, frees: true})
		}
	}
}

func chooses(s model.ServiceSpec, addr netip.Addr) bool {
	return slices.ContainsFunc(s.Networks, func(a model.NetworkAttachment) bool {
		return slices.Contains(a.ChosenAddrs, addr)
	})
}

// dropWishes ignores the wishes of the services for which the managers give a reason. It reports whether there are any.
func (p *Plan) dropWishes(services []*service, reasons []string) (dropped bool) {
	for i, s := range services {
		if reasons[i] != "" && s.wished != nil {
			p.ignoreWishes(s, reasons[i])
			dropped = true
		}
	}
	return dropped
}

// setAside keeps the newly chosen addresses from the services that are stored earlier.
func (p *Plan) setAside(ctx context.Context) error {
	fresh := map[model.NetworkID][]netip.Addr{}
	for _, s := range p.services {
		for _, a := range s.Spec.Networks {
			for _, addr := range a.ChosenAddrs {
				if s.old == nil || !chooses(s.old.Spec, addr) {
					fresh[a.Network] = append(fresh[a.Network], addr)
				}
			}
		}
	}
	for ref, addrs := range fresh {
		n := ops.Network{Network: model.Network{ID: ref}}
		if _, err := p.client.ChangeSubnets(ctx, n, model.SubnetChange{SetAside: addrs}); err != nil {
			return explained("reserve address "+addrs[0].String(), err)
		}
	}
	return nil
}
