package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Notes returns the managers' sentences about subnets that are being added or removed, and about nodes that cannot use
// the ingress network.
func (n Network) Notes() []string { return n.status.GetNotes() }

// NearlyFull returns a warning with its cure if 90 % of the network's addresses are used, and otherwise nothing.
func (n Network) NearlyFull() []string {
	room := ipam.Room{Used: n.status.GetUsed(), Free: n.status.GetFree(), IPv6: n.status.GetIpv6()}
	if !room.NearlyFull() || n.Spec.LAN { // the range of a LAN is often made to measure
		return nil
	}
	return []string{room.Describe(n.Spec.Name) + ": " + room.Cure(n.Spec.Name)}
}

// ChangeSubnets begins to add and to remove subnets of a network, and returns the network.
func (c Client) ChangeSubnets(ctx context.Context, n Network, change model.SubnetChange) (model.Network, error) {
	if n.Local {
		return n.Network, fmt.Errorf("network %s is a %s network of this node: "+
			"only overlay networks change their subnets", n.Spec.Name, n.Spec.Driver)
	}
	control, err := c.control(ctx)
	if err != nil {
		return n.Network, err
	}
	m, err := control.UpdateNetwork(ctx, wire.SubnetChangeToProto(string(n.ID), change))
	if err != nil {
		return n.Network, err
	}
	return wire.NetworkFromProto(m)
}

// AwaitSubnets waits until the nodes have learnt the new subnets of a network, or until patience is over. It returns
// the network as it is then.
func (c Client) AwaitSubnets(ctx context.Context, id model.NetworkID, patience time.Duration) (Network, error) {
	for end, pause := time.Now().Add(patience), 20*time.Millisecond; ; pause = min(2*pause, time.Second) {
		n, err := c.Network(ctx, string(id))
		if err != nil || !n.AddsSubnet() || !time.Now().Before(end) {
			return n, err
		}
		if !wake.Sleep(ctx, pause) {
			return n, ctx.Err()
		}
	}
}

// AddsSubnet reports whether the nodes are still learning a subnet of the network.
func (n Network) AddsSubnet() bool {
	return slices.ContainsFunc(n.Subnets, func(s model.Subnet) bool { return s.Adding })
}

// FullNetworks returns NearlyFull of the cluster's networks that a selector has by name, by id or as the ingress
// network. It gives up soon and without an error, because it serves commands that have succeeded.
func (c Client) FullNetworks(ctx context.Context, anyOf *pb.Selector) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	control, err := c.control(ctx)
	if err != nil {
		return nil
	}
	var set NetworkSet
	if set.addOfCluster(ctx, control, anyOf) != nil {
		return nil
	}
	for _, n := range set.All {
		isNamed := slices.Contains(anyOf.GetNames(), n.Spec.Name) || slices.Contains(anyOf.GetIdPrefixes(), string(n.ID))
		if isNamed || anyOf.GetIngress() && n.Spec.Ingress {
			warnings = append(warnings, n.NearlyFull()...)
		}
	}
	return warnings
}

// FullNetworksOf is FullNetworks for the networks of a sandbox. It asks no manager about the node's own networks.
func (c Client) FullNetworksOf(ctx context.Context, local pb.LocalClient, refs []model.NetworkAttachment) []string {
	if len(refs) == 0 {
		return nil
	}
	var own NetworkSet
	r, err := local.ListNetworks(ctx, &pb.ListNetworksRequest{})
	if err != nil || own.add(r.GetNetworks(), true, nil) != nil {
		return nil
	}
	refs = slices.DeleteFunc(slices.Clone(refs), func(a model.NetworkAttachment) bool {
		_, err := own.Find(string(a.Network))
		return err == nil
	})
	if len(refs) == 0 {
		return nil
	}
	return c.FullNetworks(ctx, Attached(refs))
}
