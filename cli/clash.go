package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// clashes returns the overlaps between networks of the cluster and the routes that its nodes report.
func (a *app) clashes(ctx context.Context, networks ...swarmnet.Network) ([]ipam.Clash, error) {
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	list, _, err := listNodes(ctx, control)
	if err != nil {
		return nil, err
	}
	var nodes []swarmnet.Node
	for _, m := range list {
		n, err := wire.NodeFromProto(m)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return ipam.Clashes(networks, slices.Values(nodes)), nil
}

// noteClashes prints a note for each clash. Errors are ignored, because the command itself has succeeded.
func (a *app) noteClashes(ctx context.Context, networks ...swarmnet.Network) {
	found, err := a.clashes(ctx, networks...)
	if err != nil {
		return
	}
	for _, c := range found {
		fmt.Fprintf(a.stderr, "note: %s; `swarmnet network inspect %s` says what to do\n", printable(c.String()), c.Network)
	}
}

// noteServiceNetworks prints the limits of a service's networks: clashes, and a lack of IPv6.
func (a *app) noteServiceNetworks(ctx context.Context, s swarmnet.ServiceSpec) {
	set, err := a.networkSet(ctx)
	if err != nil {
		return
	}
	published := slices.ContainsFunc(s.Ports, func(p swarmnet.PortSpec) bool { return p.Mode == swarmnet.PublishIngress })
	var on []swarmnet.Network
	for _, n := range set.all {
		named := slices.ContainsFunc(s.Networks, func(w swarmnet.NetworkAttachment) bool {
			found, err := set.find(string(w.Network))
			return err == nil && found.ID == n.ID
		})
		if !n.local && (named || published && n.Spec.Ingress) {
			on = append(on, n.Network)
		}
	}
	if set.clusterErr == nil {
		a.noteIPv4Only(s, on)
	}
	if len(on) > 0 {
		a.noteClashes(ctx, on...)
	}
}
