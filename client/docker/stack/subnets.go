package stack

import (
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// growth has the subnets that a deploy adds to a network.
type growth struct {
	network ops.Network
	add     []model.IPAMConfig
	at      compose.Place
}

func (g growth) change() Change {
	c := Change{Action: Update, Kind: kindNetwork, Name: g.network.Spec.Name}
	for _, wish := range g.add {
		c.Fields = append(c.Fields, Field{Field: "Subnets", New: wish.Subnet.String()})
	}
	return c
}

// planSubnets adds the subnets of the files that a network lacks. It removes none, because somebody may have added them
// to a full network by hand.
func (p *Plan) planSubnets(n compose.Network, has ops.Network) {
	g, name := growth{network: has, at: n.Place}, n.Spec.Name
	named := func(is6 bool) (out []model.IPAMConfig) {
		return only(n.Spec.IPAM, func(c model.IPAMConfig) bool {
			return c.Subnet.IsValid() && c.Subnet.Addr().Is6() == is6
		})
	}
	for _, is6 := range has.Families() {
		for _, wish := range named(is6) {
			sub, _ := has.SubnetOf(wish.Subnet.Addr())
			switch {
			case sub.Prefix != wish.Subnet:
				p.checkSubnets(n.Place, []model.IPAMConfig{wish})
				g.add = append(g.add, wish)
			case !sub.Fits(wish):
				p.refuse(n.Place, "subnet %s of network %s cannot change its gateway, range or reserved addresses: "+
					"write those of `swarmnet network inspect %[2]s`, or another name for a new network", sub.Prefix, name)
			case sub.Removing, has.IsAutomatic(sub): // a named subnet does not grow
				g.add = append(g.add, wish)
			}
		}
	}
	for _, sub := range has.Subnets {
		wishes := named(sub.Prefix.Addr().Is6())
		overlaps := func(c model.IPAMConfig) bool { return c.Subnet.Overlaps(sub.Prefix) }
		if len(wishes) > 0 && !sub.Removing && !slices.ContainsFunc(wishes, overlaps) {
			p.warn(n.Place, "network %s keeps its subnet %s: "+
				"`swarmnet network update --subnet-rm %[2]s %[1]s` removes it", name, sub.Prefix)
		}
	}
	if len(g.add) > 0 {
		p.growing = append(p.growing, g)
	}
}

// checkSubnets refuses subnets that overlap those of the cluster, or those that the plan has so far.
func (p *Plan) checkSubnets(at compose.Place, wishes []model.IPAMConfig) {
	var planned []model.NetworkSpec
	for _, n := range p.networks {
		planned = append(planned, n.Spec)
	}
	for _, g := range p.growing {
		planned = append(planned, model.NetworkSpec{Name: g.network.Spec.Name, IPAM: g.add})
	}
	for _, wanted := range wishes {
		for _, other := range p.cluster.networks {
			overlaps := func(s model.Subnet) bool { return s.Prefix.Overlaps(wanted.Subnet) }
			if !other.Local && slices.ContainsFunc(other.Subnets, overlaps) {
				p.refuse(at, "subnet %s overlaps network %s: choose another", wanted.Subnet, other.Spec.Name)
			}
		}
		for _, other := range planned {
			overlaps := func(c model.IPAMConfig) bool { return c.Subnet.Overlaps(wanted.Subnet) }
			if slices.ContainsFunc(other.IPAM, overlaps) {
				p.refuse(at, "subnet %s overlaps network %s: choose another", wanted.Subnet, other.Name)
			}
		}
	}
}

// FullNetworks returns a warning for each network of the files that is nearly full.
func (p *Plan) FullNetworks(ctx context.Context) []string {
	anyOf := &pb.Selector{Names: ordered.Map(p.stack.Networks, func(n compose.Network) string { return n.Spec.Name })}
	return p.client.FullNetworks(ctx, anyOf)
}
