package compose

import (
	"cmp"
	"maps"
	"net/netip"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Files for Compose have options of Docker's bridges, which the networks of a stack lack. An option that restricts
// traffic is obeyed or refused, because the stack would otherwise be more open than its files say.

const bridgeOption = "com.docker.network.bridge."

// isHostBinding reports whether an option gives an address to the ports that name none.
func isHostBinding(option string) bool {
	return option == bridgeOption+"host_binding_ipv4" || option == driver.HostBinding
}

// foreignOption handles an option that the driver of a network lacks.
func (b *builder) foreignOption(s *model.NetworkSpec, name string, value *node) {
	refuse := func(fix string) {
		b.refuse(value.Place, "not possible, because %s networks have no such option: %s", s.Driver, fix)
	}
	blocksWayOut := false
	switch option := strings.TrimPrefix(name, bridgeOption); option {
	case "host_binding_ipv4", driver.HostBinding: // see hostBinding
	case "enable_icc", driver.ICC:
		if !b.optionIsOn(value) {
			refuse("remove it, and name the clients of each service under x-swarmnet.allow-from")
		}
	case "enable_ip_masquerade", driver.Masquerade:
		blocksWayOut = !b.optionIsOn(value)
	case "inhibit_ipv4":
		blocksWayOut = b.optionIsOn(value)
	case "gateway_mode_ipv4", "gateway_mode_ipv6": // the modes routed and isolated do not masquerade
		blocksWayOut = !strings.HasPrefix(value.text, "nat")
	case "com.docker.network.host_ipv4", "com.docker.network.host_ipv6": // often the address of a VPN
		if value.text != "" && !s.Internal {
			refuse("remove it, and choose the source IP with a route of the hosts")
		}
	default:
		if strings.Contains(strings.ToLower(option), "encrypt") {
			refuse("write `encrypted: \"true\"` on an overlay network")
			return
		}
		b.warn(value.Place, "ignored: %s networks have no such option", s.Driver)
	}
	if blocksWayOut && !s.Internal {
		refuse("remove it, and write `internal: true`, or x-swarmnet.allow-to in the services")
	}
}

// optionIsOn is truth for the option of a driver, which may also be 1 or 0.
func (b *builder) optionIsOn(value *node) bool {
	if on, err := strconv.ParseBool(value.text); err == nil {
		return on
	}
	return b.truth(value)
}

// hostBinding returns the option with the address for those ports of a service that name none, or nil. Docker asks only
// the network with the default route. Here each network counts, so that their order cannot open a port.
func (b *builder) hostBinding(service *node) (binding *node) {
	var bound netip.Addr
	for _, network := range networksOf(service) {
		options := b.root.get("networks", network, "driver_opts")
		for _, name := range options.names() {
			if !isHostBinding(name) {
				continue
			}
			value := options.get(name)
			switch addr := b.addr(value); {
			case !addr.IsValid(), addr == netip.IPv4Unspecified(): // Docker's default: all addresses of both families
			case addr.IsUnspecified():
				b.refuse(value.Place, "not possible: remove it, and write each port as [::]:PUBLISHED:TARGET")
			case binding != nil && addr != bound:
				b.refuse(value.Place, "%s is also on a network with the address %s: give each of its ports a host_ip",
					service.Key, bound)
			default:
				binding, bound = value, addr
			}
		}
	}
	return binding
}

// withHostBinding returns a port of a service with the address of its networks, unless it has its own. The port keeps
// its mode, so the service can still have several tasks on a node.
func (b *builder) withHostBinding(service, port *node) *node {
	if own := port.get("host_ip").str(); own != "" && own != netip.IPv4Unspecified().String() {
		return port
	}
	binding := b.hostBinding(service)
	if binding == nil {
		return port
	}
	bound := newMapping(port.Place)
	maps.Copy(bound.keys, port.keys)
	bound.keys["host_ip"] = binding
	return bound.set("mode", cmp.Or(port.get("mode").str(), "ingress"), "")
}
