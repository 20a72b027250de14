package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// CreateNetwork creates a network in the cluster or on the node, by its scope. A name that exists in either of
// them is refused, because commands could not tell the two networks apart.
func (c Client) CreateNetwork(ctx context.Context, s model.NetworkSpec) (id string, err error) {
	ofCluster := (s.Driver == model.DriverOverlay || s.LAN) && !s.ConfigOnly
	var set NetworkSet
	if ofCluster { // the managers check their own names
		set, err = c.NodeNetworks(ctx)
	} else {
		set, err = c.Networks(ctx, &pb.Selector{Names: []string{s.Name}})
	}
	if err != nil {
		return "", err
	}
	if s, err = withConfig(set, s); err != nil {
		return "", err
	}
	for _, n := range set.All {
		if strings.EqualFold(n.Spec.Name, s.Name) && n.Local == ofCluster {
			return "", fmt.Errorf("network %q exists already: %s %s, of %s: choose another name",
				n.Spec.Name, n.Spec.Driver, model.ShortID(n.ID), n.owner())
		}
	}
	req := &pb.CreateNetworkRequest{Spec: wire.NetworkSpecToProto(s)}
	if !ofCluster {
		local, err := c.Local(ctx)
		if err != nil {
			return "", err
		}
		n, err := local.CreateNetwork(ctx, req)
		return n.GetId(), err
	}
	control, err := c.control(ctx)
	if err != nil {
		return "", err
	}
	n, err := control.CreateNetwork(ctx, req)
	if err != nil && c.InNoCluster(ctx, err) {
		kind := "an overlay network"
		if s.LAN {
			kind = "a network of this scope"
		}
		return "", fmt.Errorf("%s is a cluster's, and this node is in none: "+
			"make one with `swarmnet cluster init`, or become a member with `swarmnet cluster join`", kind)
	}
	return n.GetId(), err
}

// NeedsIPv6 reports whether a network would refuse all clients without IPv6, because the daemon's host has no IPv4.
func (c Client) NeedsIPv6(ctx context.Context, s model.NetworkSpec) bool {
	const leastMTU = 1280 // RFC 8200
	routed := (s.Driver == model.DriverBridge || s.Driver == model.DriverOverlay) && !s.Internal
	mtuTooSmall := s.WantedMTU() != 0 && s.WantedMTU() < leastMTU
	if !routed || s.ConfigOnly || mtuTooSmall {
		return false
	}
	info, _ := c.info(ctx) // only the local socket tells
	return info.GetIpv6Only()
}

// RemoveNetwork removes a network from the node or the cluster that has it.
func (c Client) RemoveNetwork(ctx context.Context, n Network) error {
	if err := c.checkConfigUnused(ctx, n); err != nil {
		return err
	}
	conn, err := c.Dial(ctx)
	if err != nil {
		return err
	}
	ref := &pb.ObjectRef{Ref: string(n.ID)}
	if n.Local {
		_, err = pb.NewLocalClient(conn).RemoveNetwork(ctx, ref)
	} else {
		_, err = pb.NewControlClient(conn).RemoveNetwork(ctx, ref)
	}
	return err
}

// MarkUsed sets the field Used of each network. As in Docker, config-only networks count as used.
func (c Client) MarkUsed(ctx context.Context, set NetworkSet) error {
	used, err := c.usedNetworks(ctx, set)
	for i, n := range set.All {
		set.All[i].Used = used[n.ID] || used[model.NetworkID(n.Spec.Name)] || n.Spec.ConfigOnly
	}
	return err
}

// usedNetworks returns the networks with a service, task or sandbox of this node, or with one that is about to join.
// The keys are ids, or names if a spec has the name.
func (c Client) usedNetworks(ctx context.Context, set NetworkSet) (map[model.NetworkID]bool, error) {
	used := map[model.NetworkID]bool{}
	if slices.ContainsFunc(set.All, func(n Network) bool { return n.Local }) {
		boxes, err := c.Sandboxes(ctx)
		if err != nil {
			return nil, err
		}
		for _, s := range boxes {
			for _, n := range s.Spec.Networks {
				used[n.Network] = true
			}
			for _, e := range s.Endpoints {
				used[e.Network] = true
			}
		}
	}
	if !slices.ContainsFunc(set.All, func(n Network) bool { return !n.Local }) {
		return used, nil
	}
	services, err := c.ServiceFields(ctx, nil, "spec.networks")
	if err != nil {
		return nil, err
	}
	for _, s := range services {
		for _, n := range s.GetSpec().GetNetworks() {
			used[model.NetworkID(n.GetNetwork())] = true
		}
	}
	ends, err := c.Endpoints(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, e := range ends {
		used[e.Network] = true
	}
	return used, nil
}

// Endpoints returns the endpoints on one network of the cluster. If network is empty, it returns all endpoints.
func (c Client) Endpoints(ctx context.Context, network string) ([]model.Endpoint, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, err := listEndpoints(ctx, control, network)
	if err != nil {
		return nil, err
	}
	return ordered.Convert(list, wire.EndpointFromProto)
}

// Clashes returns the overlaps between networks of the cluster and the routes that its nodes report.
func (c Client) Clashes(ctx context.Context, networks ...model.Network) ([]ipam.Clash, error) {
	control, err := c.control(ctx)
	if err != nil {
		return nil, err
	}
	list, _, err := ListNodes(ctx, control)
	if err != nil {
		return nil, err
	}
	nodes, err := ordered.Convert(list, wire.NodeFromProto)
	if err != nil {
		return nil, err
	}
	return ipam.Clashes(networks, slices.Values(nodes)), nil
}

// NetworkByID returns a network. It asks the node first, which needs no quorum.
func (c Client) NetworkByID(ctx context.Context, id model.NetworkID) (model.Network, error) {
	ref := &pb.ObjectRef{Ref: string(id)}
	if local, err := c.Local(ctx); err == nil {
		if m, err := local.GetNetwork(ctx, ref); err == nil {
			return wire.NetworkFromProto(m)
		}
	}
	n, err := c.Network(ctx, string(id))
	return n.Network, err
}

// ServiceNetwork finds a network. It also finds host and none if the client asks a manager, which does not list them.
func (c Client) ServiceNetwork(ctx context.Context, ref string) (Network, error) {
	if strings.HasPrefix(ref, model.SidecarPrefix) { // see ServiceSpec.TakeNetworkMode
		return Network{Network: model.Network{ID: model.NetworkID(ref)}}, nil
	}
	n, err := c.Network(ctx, ref)
	if err != nil && (ref == model.DriverHost || ref == model.DriverNone) {
		n.ID, n.Spec.Name, err = model.PredefinedNetworkID(ref), ref, nil
	}
	return n, err
}

// ForServices returns an error for a network that users have made on this node. The managers do not know it.
func (n Network) ForServices() error {
	if !n.Local || n.Predefined() {
		return nil
	}
	if n.Spec.ConfigOnly {
		return fmt.Errorf("network %s only holds settings: use one made with `--config-from %[1]s`", n.Spec.Name)
	}
	if n.Spec.Driver == model.DriverMacvlan {
		return fmt.Errorf("network %s is a macvlan network of this node alone: create it with --scope cluster",
			n.Spec.Name)
	}
	return fmt.Errorf("network %s is a %s network of this node alone, and tasks run on any node: "+
		"use an overlay network, or host",
		n.Spec.Name, n.Spec.Driver)
}

// explainNodeNetwork returns the managers' error for a new service, or a better one if it names a network of this node.
func (c Client) explainNodeNetwork(ctx context.Context, s model.ServiceSpec, refusal error) error {
	if status.Code(refusal) != codes.NotFound {
		return refusal
	}
	for _, att := range s.Networks {
		if n, err := c.Network(ctx, string(att.Network)); err == nil && n.ForServices() != nil {
			return n.ForServices()
		}
	}
	return refusal
}
