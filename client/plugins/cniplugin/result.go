package cniplugin

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	current "github.com/containernetworking/cni/pkg/types/100"
	cniversion "github.com/containernetworking/cni/pkg/version"

	"github.com/swarmnet/swarmnet/client/plugins/adoption"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// previous returns the result that the runtime passes on, or an empty one.
func (c *config) previous() (*current.Result, error) {
	if err := cniversion.ParsePrevResult(&c.PluginConf); err != nil || c.PrevResult == nil {
		return &current.Result{CNIVersion: current.ImplementedSpecVersion}, err
	}
	return current.NewResultFromResult(c.PrevResult)
}

func ipNet(p netip.Prefix) net.IPNet {
	return net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// extend adds the new interface to the result of the earlier plugins.
func (c call) extend(r *current.Result, resp *pb.AdoptSandboxResponse) error {
	ep, err := wire.EndpointFromProto(resp.GetEndpoint())
	if err != nil {
		return err
	}
	index := len(r.Interfaces)
	r.Interfaces = append(r.Interfaces,
		&current.Interface{Name: c.IfName, Mac: ep.MAC.String(), Mtu: int(resp.GetMtu()), Sandbox: c.Netns})
	for _, p := range ep.Addrs {
		ip := &current.IPConfig{Interface: &index, Address: ipNet(p), Gateway: adoption.Gateway(resp, p.Addr())}
		r.IPs = append(r.IPs, ip)
		if ep.DefaultRoute && ip.Gateway != nil {
			r.Routes = append(r.Routes, &types.Route{Dst: ipNet(netip.PrefixFrom(p.Addr(), 0).Masked()), GW: ip.Gateway})
		}
	}
	r.DNS = c.conf.DNS
	r.DNS.Nameservers = []string{adoption.Resolver().String()}
	return nil
}

// compare returns an error unless the kernel and the result of ADD both have the endpoint.
func (c call) compare(m *pb.Endpoint) error {
	ep, err := wire.EndpointFromProto(m)
	if err != nil {
		return err
	}
	added, err := c.conf.previous()
	if err != nil {
		return err
	}
	in, err := nl.Open(c.Netns)
	if err != nil {
		return err
	}
	defer in.Close()
	link, _, err := in.Link(c.IfName)
	if err != nil {
		return err
	}
	if !link.Up || link.MAC != ep.MAC {
		return fmt.Errorf("interface %s with the Ethernet address %s is missing or down", c.IfName, ep.MAC)
	}
	have, err := in.Addrs(link.Index)
	if err != nil {
		return err
	}
	for _, p := range ep.Addrs {
		if !slices.Contains(have, p) {
			return fmt.Errorf("interface %s lacks its address %s", c.IfName, p)
		}
		if !slices.ContainsFunc(added.IPs, func(ip *current.IPConfig) bool { return ip.Address.String() == p.String() }) {
			return fmt.Errorf("interface %s has the address %s, which the runtime does not know", c.IfName, p)
		}
	}
	return nil
}
