package daemon

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// requestedSandbox decodes the spec of a request. Its ports on 0.0.0.0 or :: open that IP family alone, whichever client
// has sent them.
func requestedSandbox(m *pb.SandboxSpec) (model.SandboxSpec, error) {
	spec, err := wire.SandboxSpecFromProto(m)
	for i, p := range spec.Ports {
		spec.Ports[i] = p.At(p.HostIP)
	}
	return spec, err
}

// ipv6PortWarnings warns if a new sandbox has a port on [::] alone, but no IPv6. It is not refused, because the sandbox
// may still be connected to another network.
func ipv6PortWarnings(created *pb.Sandbox) []string {
	sb, err := wire.SandboxFromProto(created)
	hasIPv6 := func(e model.Endpoint) bool { return len(e.Addrs) == 0 || e.Addr(true).IsValid() } // or may get it
	if err != nil || len(sb.Endpoints) == 0 || slices.ContainsFunc(sb.Endpoints, hasIPv6) {
		return nil
	}
	for _, p := range sb.Spec.Ports {
		if p.IsOneFamily() && p.HostIP.Is6() && !slices.Contains(sb.Spec.Ports, p.At(netip.IPv4Unspecified())) {
			return []string{fmt.Sprintf("port %s stays closed, because the container has no IPv6: "+
				"use a network made with --ipv6, or leave the address out", p)}
		}
	}
	return nil
}
