package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

// noteClashes prints a note for each clash. Errors are ignored, because the command itself has succeeded.
func (a *app) noteClashes(ctx context.Context, networks ...model.Network) {
	found, err := a.ops().Clashes(ctx, networks...)
	if err != nil {
		return
	}
	for _, c := range found {
		fmt.Fprintf(a.stderr, "note: %s; `swarmnet network inspect %s` says what to do\n", printable(c.String()), c.Network)
	}
}

// noteServiceNetworks prints the limits of a service's networks: clashes, a lack of IPv6, and private ports.
func (a *app) noteServiceNetworks(ctx context.Context, s model.ServiceSpec) {
	a.notePrivateAddress(s)
	set, err := a.ops().Networks(ctx, ops.NetworksOf(s))
	if err != nil {
		return
	}
	published := slices.ContainsFunc(s.Ports, func(p model.PortSpec) bool { return p.Mode == model.PublishIngress })
	var on, bridge []model.Network
	for _, n := range set.All {
		if n.ID == model.PredefinedNetworkID(model.DriverBridge) {
			bridge = append(bridge, n.Network)
		}
		named := slices.ContainsFunc(s.Networks, func(w model.NetworkAttachment) bool {
			found, err := set.Find(string(w.Network))
			return err == nil && found.ID == n.ID
		})
		if !n.Local && (named || published && n.Spec.Ingress) {
			on = append(on, n.Network)
		}
	}
	if slices.ContainsFunc(on, func(n model.Network) bool { return n.RoutesPorts() || n.Spec.Ingress }) {
		bridge = nil // the tasks do not get it
	}
	if set.ClusterErr == nil {
		a.noteIPv4Only(ctx, s, slices.Concat(on, bridge))
	}
	if len(on) > 0 {
		a.noteClashes(ctx, on...)
	}
}

// noteNewNetwork prints the clashes of an overlay that has just been created with subnets of the user's choice.
func (a *app) noteNewNetwork(ctx context.Context, s model.NetworkSpec) {
	if s.Driver != model.DriverOverlay || len(s.IPAM) == 0 {
		return
	}
	made := model.Network{Spec: s} // its subnets are allocated a moment later
	for _, c := range s.IPAM {
		made.Subnets = append(made.Subnets, model.Subnet{Prefix: c.Subnet})
	}
	a.noteClashes(ctx, made)
}
