package allocator

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A network with a subnet from the cluster's pools gets another one when it is three quarters full. So the nodes
// usually know that subnet before a task needs it. Nobody watches this step, so it must not change what a policy
// admits, nor hide a host from the network's containers.

// grow adds a subnet to a network, if it needs one and can have one.
func (p *planner) grow(id model.NetworkID) {
	v := p.d.View()
	n, _ := v.Network(id)
	if n.Spec.Ingress {
		p.wait.On(agenda.Nodes) // they hold addresses, too
	}
	is6, needed := needsSubnet(v, n)
	if !needed {
		return
	}
	p.wait.On(agenda.Networks, agenda.Nodes, agenda.Services)
	if subnet, why := nextSubnet(v, n, is6); why == nil {
		add := []model.IPAMConfig{{Subnet: subnet}}
		p.d.Do(state.ChangeSubnets{ID: id, Add: add, Automatic: []netip.Prefix{subnet}})
	}
}

// WhyNoGrowth returns a sentence about a network that should grow but cannot, or "".
func WhyNoGrowth(v *state.State, n model.Network) string {
	if is6, needed := needsSubnet(v, n); needed {
		if _, why := nextSubnet(v, n, is6); why != nil {
			return fmt.Sprintf("network %s cannot grow: %v", n.Spec.Name, why)
		}
	}
	return ""
}

// needsSubnet reports whether a network should grow, and in which family.
func needsSubnet(v *state.State, n model.Network) (is6, needed bool) {
	if !slices.ContainsFunc(n.Subnets, n.IsAutomatic) {
		return false, false
	}
	room := v.Room(n)
	grows := func(sub model.Subnet) bool { return sub.Prefix.Addr().Is6() == room.IPv6 && n.IsAutomatic(sub) }
	return room.IPv6, room.Used >= 3*room.Free && slices.ContainsFunc(n.Subnets, grows)
}

// nextSubnet returns the subnet by which a network grows, or the reason why there is none.
func nextSubnet(v *state.State, n model.Network, is6 bool) (netip.Prefix, error) {
	grown := model.NetworkSpec{IPAM: make([]model.IPAMConfig, len(n.Subnets)+1)}
	if limits.Network(grown).Check() != nil {
		return netip.Prefix{}, fmt.Errorf("it has %d subnets, which is the limit", len(n.Subnets))
	}
	subnet, ok := v.FreeSubnet(is6, slices.Concat(n.FormerSubnets, foreignRanges(v, n))...)
	if !ok {
		return subnet, errors.New("the address pools have no subnet for it; " +
			"add a pool with `swarmnet cluster update --default-addr-pool`")
	}
	for s := range servicesOn(v, n) {
		for _, r := range allowedSources(s.Spec) {
			isListed := func(sub model.Subnet) bool { return covers(r, sub.Prefix) }
			if r.Addr().Is6() == is6 && slices.ContainsFunc(n.Subnets, isListed) && !covers(r, subnet) {
				return subnet, fmt.Errorf("the policy of service %s allows %s, and would refuse members in %s",
					s.Spec.Name, r, subnet)
			}
		}
	}
	return subnet, nil
}

// foreignRanges returns the ranges outside a network that belong to other hosts, because nodes have routes to them, or
// the policies of its services name them.
func foreignRanges(v *state.State, n model.Network) (out []netip.Prefix) {
	for node := range v.Shared().Nodes() {
		out = append(out, node.Description.Routes...)
	}
	for s := range servicesOn(v, n) {
		out = append(out, allowedSources(s.Spec)...)
		for _, text := range s.Spec.AllowTo {
			if d, err := model.ParseDestination(text); err == nil && d.Range.IsValid() {
				out = append(out, d.Range)
			}
		}
	}
	return slices.DeleteFunc(out, func(r netip.Prefix) bool {
		return slices.ContainsFunc(n.Subnets, func(sub model.Subnet) bool { return sub.Prefix.Overlaps(r) })
	})
}

// servicesOn iterates over the services whose tasks get packets from a network.
func servicesOn(v *state.State, n model.Network) iter.Seq[*model.Service] {
	if !n.Spec.Ingress {
		return v.Shared().ServicesByNetwork(n.ID)
	}
	return func(yield func(*model.Service) bool) {
		for s := range v.Shared().Services() {
			if s.Spec.PublishesIngress() && !yield(s) {
				return
			}
		}
	}
}

// allowedSources returns the ranges in a service's policy.
func allowedSources(spec model.ServiceSpec) (out []netip.Prefix) {
	for _, text := range spec.AllowFrom {
		if s, err := model.ParseSource(text); err == nil && s.Range.IsValid() {
			out = append(out, s.Range)
		}
	}
	return out
}

func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Overlaps(inner)
}
