package dockerapi

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// readIPv6Option moves the driver option for IPv6 into its field, which takes precedence.
func readIPv6Option(req *network.CreateRequest) {
	const option = "com.docker.network.enable_ipv6"
	on, err := strconv.ParseBool(req.Options[option])
	if err != nil {
		return
	}
	delete(req.Options, option)
	if req.EnableIPv6 == nil {
		req.EnableIPv6 = &on
	}
}

// dropUnusedSubnets removes the IPv6 subnets of a network without IPv6. Projects switch IPv6 by one variable, and leave
// the subnet in their file.
func dropUnusedSubnets(spec *model.NetworkSpec) (warnings []string) {
	unused := func(c model.IPAMConfig) bool { return c.Subnet.Addr().Is6() && !spec.IPv6 }
	if !slices.ContainsFunc(spec.IPAM, unused) {
		return nil
	}
	spec.IPAM = slices.DeleteFunc(spec.IPAM, unused)
	return []string{"the IPv6 subnet has no effect: enable IPv6 to use it"}
}

// fitAttachment removes a fixed IPv6 address on a user's bridge or macvlan network without IPv6. It also repeats the
// network's warnings, because Compose shows only those of containers.
func (c *call) fitAttachment(api nodeAPI, att *model.NetworkAttachment) (warnings []string) {
	m, err := api.GetNetwork(c.ctx, &pb.ObjectRef{Ref: string(att.Network)})
	if err != nil {
		return nil // it is the cluster's, or the daemon refuses the attachment
	}
	n, err := wire.NetworkFromProto(m)
	hasSubnets := n.Spec.Driver == model.DriverBridge || n.Spec.Driver == model.DriverMacvlan
	if err != nil || !hasSubnets || n.Spec.LAN || n.Spec.Name == model.DriverBridge {
		return nil
	}
	if !n.Spec.IPv6 && slices.ContainsFunc(att.Addrs, netip.Addr.Is6) {
		att.Addrs = slices.DeleteFunc(att.Addrs, netip.Addr.Is6)
		warnings = []string{"the IPv6 address has no effect: enable IPv6 on network " + n.Spec.Name + " to use it"}
	}
	if len(n.Spec.IPAM) > 0 { // reading the rules takes time, and they are written for chosen subnets
		warnings = append(warnings, c.ops.RuleWarnings(c.ctx, string(n.ID), n.Spec)...)
	}
	return append(warnings, ops.ConfigWarnings(n.Spec)...)
}
