package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (x *tx) network(id model.NetworkID) (model.Network, *Rejection) {
	if it, ok := x.s.networks.get(string(id)); ok {
		return it.v, nil
	}
	return model.Network{}, reject(NotFound, "network %s does not exist", id).about(model.Network{ID: id})
}

func (c CreateNetwork) apply(x *tx) *Rejection {
	n := model.Network{ID: c.Network.ID, Spec: c.Network.Spec}
	switch {
	case !model.ValidID(n.ID):
		return reject(InvalidArgument, "%q is not the id of a network", n.ID)
	case x.s.networks.has(string(n.ID)):
		return reject(AlreadyExists, "network %s exists already", n.ID)
	}
	if r := x.checkNetworkSpec(n.Spec); r != nil {
		return r
	}
	if other, ok := x.s.index[byNetworkName].get(n.Spec.Name); ok {
		return reject(AlreadyExists, "network %s exists already, with id %s: choose another name", n.Spec.Name, model.ShortID(other)).
			about(model.Network{ID: model.NetworkID(other), Spec: n.Spec}).field("name")
	}
	if r := x.checkCase(byNetworkCase, "network", n.Spec.Name); r != nil {
		return r
	}
	if other, ok := x.s.IngressNetwork(); ok && n.Spec.Ingress {
		return reject(AlreadyExists, "network %s is the ingress network: remove it before making another", other.Spec.Name).about(other).field("ingress")
	}
	if vni, _ := n.Spec.WantedVNI(); vni != 0 {
		if r := x.checkVNIFree(n.ID, vni); r != nil {
			return r
		}
	}
	for _, config := range n.Spec.IPAM {
		if config.Subnet.IsValid() {
			if r := x.checkNewSubnet(n, ipam.Make(config.Subnet, config, n.Spec.Internal)); r != nil {
				return r
			}
		}
	}
	cluster, _ := x.s.Cluster()
	n.Encrypted = n.Spec.Encrypted || cluster.Spec.Encryption.All && !n.Spec.LAN
	if err := cluster.Spec.Encryption.Validate(cluster.Spec.DataPathPort); err != nil && n.Encrypted {
		return invalid(err)
	}
	put(x, n)
	x.result.ID = string(n.ID)
	return nil
}

// checkNetworkSpec checks the spec of a new network, also against the versions of the nodes.
func (x *tx) checkNetworkSpec(spec model.NetworkSpec) *Rejection {
	err := spec.Validate()
	if configs := spec.IPAM; spec.SeveralSubnets() && x.s.Level() < model.SubnetsLevel {
		// Return the error that older managers return, because those up to level 4 compare the messages of rejections.
		// They check the rest of the spec first, and then each subnet.
		spec.IPAM = nil
		err = spec.Validate()
		for _, c := range configs {
			err = cmp.Or(err, c.Validate())
		}
		err = cmp.Or(err,
			errors.New("a network has at most one subnet of each family: make a second network for the other"))
	}
	switch {
	case err != nil:
		return invalid(err)
	case spec.Multicast:
		return x.checkNodeLevels(model.MulticastLevel, "multicast")
	case spec.SeveralSubnets():
		return x.checkNodeLevels(model.SubnetsLevel, "a further subnet")
	}
	return nil
}

// checkNewSubnet refuses a subnet that overlaps another network, or has no addresses.
func (x *tx) checkNewSubnet(n model.Network, sub model.Subnet) *Rejection {
	if r := x.checkSubnetFree(n.ID, sub.Prefix); r != nil || ipam.First(sub).IsValid() {
		return r
	}
	return reject(InvalidArgument, "subnet %s of network %s has no address to give out", sub.Prefix, n.Spec.Name)
}

func (x *tx) checkVNIFree(id model.NetworkID, vni model.VNI) *Rejection {
	if other, ok := x.s.index[byVNI].get(be32(uint32(vni))); ok && other != string(id) {
		n, _ := x.s.Network(model.NetworkID(other))
		return reject(AlreadyExists, "VNI %s is network %s's: choose another", vni, n.Spec.Name).about(n).field("vni")
	}
	return nil
}

func (x *tx) checkSubnetFree(id model.NetworkID, p netip.Prefix) *Rejection {
	if !x.s.overlapsOthers(id, p) {
		return nil
	}
	for n := range x.s.Networks() { // the rejection names the first by id
		if n.ID == id {
			continue
		}
		for _, q := range Prefixes(n) {
			if p.Overlaps(q) {
				return reject(FailedPrecondition, "subnet %s overlaps %s of network %s: choose another", p, q, n.Spec.Name).because(wire.ReasonInUse).about(n).field("ipam")
			}
		}
	}
	return nil
}

// Prefixes returns the allocated subnets of a network or, if there are none yet, the requested ones.
func Prefixes(n model.Network) []netip.Prefix {
	var out []netip.Prefix
	for _, s := range n.Subnets {
		out = append(out, s.Prefix)
	}
	if len(out) == 0 {
		for _, c := range n.Spec.IPAM {
			if c.Subnet.IsValid() {
				out = append(out, c.Subnet)
			}
		}
	}
	return out
}

func (c AllocateNetwork) apply(x *tx) *Rejection {
	n, r := x.network(c.ID)
	switch {
	case r != nil:
		return r
	case n.Allocated():
		return reject(AlreadyExists, "network %s has its VNI and subnets already", n.Spec.Name)
	case c.VNI == 0 || c.VNI > model.MaxVNI:
		return reject(InvalidArgument, "%d is not a VNI", c.VNI)
	case len(c.Subnets) == 0:
		return reject(InvalidArgument, "network %s needs a subnet", n.Spec.Name)
	}
	if r := x.checkVNIFree(n.ID, c.VNI); r != nil {
		return r
	}
	for i, sub := range c.Subnets {
		config := model.IPAMConfig{Subnet: sub.Prefix, Gateway: sub.Gateway, Range: sub.Range, Aux: sub.Aux}
		if !sub.Prefix.IsValid() {
			return reject(InvalidArgument, "network %s needs a subnet", n.Spec.Name)
		}
		if err := config.Validate(); err != nil {
			return invalid(err)
		}
		if n.HasGateway() != sub.Gateway.IsValid() {
			return reject(InvalidArgument, "subnet %s of network %s: a network has a gateway exactly when it is not internal", sub.Prefix, n.Spec.Name)
		}
		for _, o := range c.Subnets[:i] {
			sameFamily := o.Prefix.Addr().Is6() == sub.Prefix.Addr().Is6()
			if sameFamily && !n.Spec.SeveralSubnets() || o.Prefix.Overlaps(sub.Prefix) {
				return reject(InvalidArgument, "network %s has at most one subnet of each family", n.Spec.Name)
			}
		}
		if r := x.checkNewSubnet(n, sub); r != nil {
			return r
		}
	}
	n.VNI, n.Subnets = c.VNI, c.Subnets
	put(x, n)
	return nil
}

func (c RemoveNetwork) apply(x *tx) *Rejection {
	n, r := x.network(c.ID)
	if r != nil {
		return r
	}
	if users := x.s.networkUsers(n); len(users) > 0 {
		return reject(FailedPrecondition, "network %s is in use by %s: remove them first", n.Spec.Name, strings.Join(users, ", ")).because(wire.ReasonInUse).about(n)
	}
	if n.Spec.Ingress {
		x.clearIngress()
	}
	remove[model.Network](x, n.ID)
	return nil
}

// clearIngress removes the ingress addresses of all nodes, because the ingress network is being removed.
func (x *tx) clearIngress() {
	var nodes []model.Node
	for n := range x.s.Nodes() {
		if len(n.Ingress) > 0 {
			nodes = append(nodes, n)
		}
	}
	for _, n := range nodes {
		n.Ingress = nil
		put(x, n)
	}
}

// networkUsers returns descriptions of all objects that use a network.
func (s *State) networkUsers(n model.Network) []string {
	var users []string
	listed := map[model.ServiceID]bool{}
	addService := func(v model.Service) {
		if !listed[v.ID] {
			listed[v.ID] = true
			users = append(users, "service "+v.Spec.Name)
		}
	}
	if n.Spec.Ingress {
		for v := range s.Services() {
			if !v.Removing && v.Spec.PublishesIngress() {
				addService(v)
			}
		}
	}
	for v := range s.ServicesByNetwork(n.ID) {
		addService(v)
	}
	for _, h := range s.index[byHolder].prefix(string(n.ID) + sep) {
		if h[:1] == holderVIP {
			if v, ok := s.Service(model.ServiceID(h[1:])); ok {
				addService(v)
			}
		}
	}
	for e := range s.EndpointsByNetwork(n.ID) {
		t, ok := s.Task(e.Task)
		switch {
		case !ok:
			users = append(users, fmt.Sprintf("endpoint %s", model.ShortID(e.ID)))
		case t.Standalone():
			users = append(users, s.describeSandbox(t))
		case !listed[t.Service]:
			users = append(users, "task "+t.Name())
		}
	}
	return users
}
