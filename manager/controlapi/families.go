package controlapi

import (
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// withFamilies opens the ports on 0.0.0.0 or :: to that IP family alone, whichever client has sent them. A port that the
// service already has stays as it is, so that an unrelated update replaces no task. old is nil for a new service.
func withFamilies(ports []model.PortSpec, old *model.ServiceSpec) []model.PortSpec {
	isStored := map[model.PortSpec]bool{}
	if old != nil {
		for _, p := range old.Ports {
			isStored[p] = true
		}
	}
	for i, p := range ports {
		if !isStored[p] {
			ports[i] = p.At(p.HostIP)
		}
	}
	return ports
}

// checkIPv6Ports refuses a new port on [::] that no client could reach, because the tasks have no IPv6. Beside the same
// port on 0.0.0.0 it is accepted: together they mean all families that the tasks have.
func checkIPv6Ports(v *state.State, spec model.ServiceSpec, old *model.ServiceSpec) error {
	for _, p := range spec.Ports {
		if !p.IsOneFamily() || p.HostIP.Is4() {
			continue
		}
		name := networkWithoutIPv6(v, spec, p.Mode)
		isAccepted := name == "" || slices.Contains(spec.Ports, p.At(netip.IPv4Unspecified())) ||
			old != nil && slices.Contains(old.Ports, p)
		if !isAccepted {
			return status.Errorf(codes.FailedPrecondition, "port %s is only for IPv6 clients, but network %s has no IPv6: "+
				"put the service on a network made with --ipv6, or leave the address out", p, name)
		}
	}
	return nil
}

// networkWithoutIPv6 returns the name of a network of the cluster that lacks IPv6 and that a service's ports of a mode
// pass, or "".
func networkWithoutIPv6(v *state.State, spec model.ServiceSpec, mode model.PublishMode) string {
	var own []model.Network
	for _, a := range spec.Networks {
		if n, ok := v.Network(a.Network); ok && n.RoutesPorts() {
			own = append(own, n)
		}
	}
	hasIPv6 := func(n model.Network) bool { return n.Spec.IPv6 || slices.Contains(n.Families(), true) }
	if len(own) > 0 && !slices.ContainsFunc(own, hasIPv6) { // otherwise one with IPv6 has the default route
		return own[0].Spec.Name
	}
	if ingress, ok := v.IngressNetwork(); ok && mode == model.PublishIngress && !hasIPv6(ingress) {
		return ingress.Spec.Name
	}
	return ""
}
