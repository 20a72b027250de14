package controlapi

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// changeSettings begins a change of a network's settings. The allocator takes its steps.
func (s *Server) changeSettings(ctx context.Context, req *pb.UpdateNetworkRequest) (*pb.Network, error) {
	var id model.NetworkID
	v, err := s.update(ctx, nil, req.GetVersion(), func(v *state.State) (edit, error) {
		n, err := findOwn(ctx, v, (*state.State).FindNetwork, req.GetRef())
		if err != nil {
			return edit{}, err
		}
		merged, err := merge(wire.NetworkSpecToProto(n.Spec), req.GetSpec(), req.GetUpdateMask())
		if err != nil {
			return edit{}, err
		}
		spec, err := networkSpec(merged.(*pb.NetworkSpec))
		if err != nil {
			return edit{}, err
		}
		spec, _ = protections.KeepNetwork(spec, n.Spec, protections.NamedBy(req.GetUpdateMask().GetPaths()))
		if err := s.checkSettings(ctx, v, n, spec); err != nil {
			return edit{}, err
		}
		cmd, err := settingsCommand(v, n, spec)
		if req.GetVersion() != 0 {
			cmd.Version = req.GetVersion()
		}
		id = n.ID
		return edit{cmd, n.Meta.Updated}, err
	})
	if err != nil {
		return nil, err
	}
	n, err := found(v.FindNetwork(string(id)))
	return wire.NetworkToProto(n), err
}

// checkSettings refuses what a network cannot change, and what the nodes could not do.
func (s *Server) checkSettings(ctx context.Context, v *state.State, n model.Network, spec model.NetworkSpec) error {
	if err := n.CheckChange(spec); err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	if err := limits.Network(spec).CheckUpdate(limits.Network(n.Spec)); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if err := spec.Validate(); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	beginsEncryption := spec.Encrypted && !v.ShouldEncrypt(n)
	if beginsEncryption || spec.WantedMTU() != n.Spec.WantedMTU() {
		if err := s.checkMTU(ctx, spec); err != nil {
			return err
		}
	}
	if c, _ := v.Cluster(); beginsEncryption {
		return s.checkTunnelPort(ctx, v, c.Spec.Encryption)
	}
	return nil
}

// settingsCommand returns the command for a checked spec, with the addresses that the change needs. The spec's subnets
// only name those addresses. The network keeps its list of subnets, which ChangeSubnets changes.
func settingsCommand(v *state.State, n model.Network, spec model.NetworkSpec) (state.UpdateNetwork, error) {
	c := state.UpdateNetwork{ID: n.ID, Version: n.Meta.Updated, Spec: spec}
	c.Spec.IPAM = slices.Clip(n.Spec.IPAM)
	gainsIPv6 := spec.IPv6 && !n.Spec.IPv6
	for _, wish := range spec.IPAM {
		sub, _ := n.SubnetOf(wish.Subnet.Addr())
		switch {
		case gainsIPv6 && wish.Subnet.Addr().Is6():
			c.IPv6Subnets = append(c.IPv6Subnets, wish)
			c.Spec.IPAM = append(c.Spec.IPAM, wish)
		case !wish.Subnet.IsValid():
		case sub.Prefix != wish.Subnet:
			return c, status.Errorf(codes.InvalidArgument, "network %s has no subnet %s: add it with add_subnets",
				n.Spec.Name, wish.Subnet)
		case !sub.Fits(wish):
			return c, status.Errorf(codes.FailedPrecondition,
				"subnet %s of network %s cannot change its gateway, range or reserved addresses", sub.Prefix, n.Spec.Name)
		case !spec.Internal && !sub.Gateway.IsValid() && wish.Gateway.IsValid():
			c.Gateways = append(c.Gateways, wish.Gateway)
		}
	}
	for _, sub := range n.Subnets {
		if spec.Internal || sub.Gateway.IsValid() || slices.ContainsFunc(c.Gateways, sub.Prefix.Contains) {
			continue
		}
		if a := v.SpareGateway(n, sub); a.IsValid() {
			c.Gateways = append(c.Gateways, a)
		}
	}
	if gainsIPv6 && len(c.IPv6Subnets) == 0 {
		free, ok := v.FreeSubnet(true)
		if !ok {
			return c, errPoolsUsedUp
		}
		c.IPv6Subnets = []model.IPAMConfig{{Subnet: free}}
	}
	return c, nil
}
