// Package adoption has what the plugins for container engines share. They ask the daemon to adopt a container's
// namespace, and have no state of their own.
package adoption

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// Timeout bounds one command of an engine.
	Timeout = time.Minute
	// ServiceLabel is the label that names the service to join.
	ServiceLabel = "swarmnet.service"
)

// Dial connects to the daemon. If socket is empty, it uses the usual one.
func Dial(ctx context.Context, socket string) (_ pb.LocalClient, hangUp func() error, _ error) {
	host := client.DefaultHost
	if socket != "" {
		host = "unix://" + socket
	}
	c, err := client.Dial(ctx, client.Config{Host: host})
	if err != nil {
		return nil, nil, err
	}
	return pb.NewLocalClient(c.Conn), c.Close, nil
}

// Check returns the reason why no container can join a network now, or nil.
func Check(ctx context.Context, daemon pb.LocalClient, network model.NetworkID) error {
	spec := model.SandboxSpec{Networks: []model.NetworkAttachment{{Network: network}}}
	_, err := daemon.AdoptSandbox(ctx, &pb.AdoptSandboxRequest{Spec: wire.SandboxSpecToProto(spec), CheckOnly: true})
	return err
}

// Resolver returns the address of a container's name server.
func Resolver() netip.Addr { return netip.MustParseAddrPort(model.ResolverAddr).Addr() }

// Upstream returns the servers that the resolver may ask: all but itself.
func Upstream(servers []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(servers), func(a netip.Addr) bool { return a == Resolver() })
}

// Unresolvable reports whether DNS cannot have a container's name. The container then starts without it.
func Unresolvable(name string) bool { return model.ValidateSandboxName(name) != nil }

// Port returns a port of this node. An empty protocol is TCP.
func Port(protocol string, host netip.Addr, published, target uint16) (model.PortSpec, error) {
	p := model.PortSpec{Target: target, Published: published, Mode: model.PublishHost}
	switch strings.ToLower(protocol) {
	case "", "tcp":
		p.Protocol = model.TCP
	case "udp":
		p.Protocol = model.UDP
	default:
		return p, fmt.Errorf("port %d has the protocol %q: expected tcp or udp", published, protocol)
	}
	return p.At(host), nil
}

// Fix gives an attachment the addresses that a user has asked for. ips may have prefix lengths, and mac may be empty.
func Fix(att *model.NetworkAttachment, ips []string, mac string) error {
	for _, ip := range ips {
		text, _, _ := strings.Cut(ip, "/")
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("%q is not an IP address", ip)
		}
		att.Addrs = append(att.Addrs, addr)
	}
	if mac != "" {
		parsed, _ := net.ParseMAC(mac)
		if len(parsed) != len(att.MAC) {
			return fmt.Errorf("%q is not an Ethernet address", mac)
		}
		att.MAC = model.MAC(parsed)
	}
	return nil
}

// Gateway returns the gateway for an address of an adopted endpoint, or nil.
func Gateway(resp *pb.AdoptSandboxResponse, addr netip.Addr) net.IP {
	for _, gateway := range resp.GetGateways() {
		if len(gateway)*8 == addr.BitLen() {
			return gateway
		}
	}
	return nil
}
