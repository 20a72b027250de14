package compose

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/driver"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
)

// In a Compose project, an option of a bridge network gives an address to the ports that name none. The networks of a
// stack have no such option, so these ports are public.

const hostBindingOfDocker = "com.docker.network.bridge.host_binding_ipv4"

// warnOfOption warns of an option that the driver of a network lacks. services are those of the stack.
func (b *builder) warnOfOption(s *swarmnet.NetworkSpec, name string, value *node, services []Service) {
	addr, err := netip.ParseAddr(value.text)
	isBinding := name == hostBindingOfDocker || name == driver.HostBinding
	var users []Service
	if isBinding && err == nil && !addr.IsUnspecified() {
		users = usersOf(s.Name, services)
	}
	hasAddress := func(p swarmnet.PortSpec) bool { return p.HostIP.IsValid() }
	hasPublicPorts := false
	for _, user := range users {
		public := slices.DeleteFunc(slices.Clone(user.Spec.Ports), hasAddress)
		if len(public) > 0 {
			hasPublicPorts = true
			b.warn(value.Place, "ignored, so service %s opens %s on all addresses: give each port `host_ip: %q`",
				user.Spec.Name, privateports.Describe(public), addr)
		}
	}
	if !hasPublicPorts {
		b.warn(value.Place, "ignored: %s networks have no such option", s.Driver)
	}
}

// usersOf returns the services on a network.
func usersOf(network string, services []Service) []Service {
	isOn := func(a swarmnet.NetworkAttachment) bool { return string(a.Network) == network }
	isElsewhere := func(s Service) bool { return !slices.ContainsFunc(s.Spec.Networks, isOn) }
	return slices.DeleteFunc(slices.Clone(services), isElsewhere)
}
