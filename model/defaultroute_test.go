package model

import (
	"net/netip"
	"strings"
	"testing"
)

func TestDefaultRoutePrefersWhatTheSandboxNeeds(t *testing.T) {
	four, six := Subnet{Prefix: netip.MustParsePrefix("10.1.0.0/24")}, Subnet{Prefix: netip.MustParsePrefix("fd01::/64")}
	// A network is NAME followed by its traits.
	parse := func(text string) (o RouteOption) {
		has := func(trait string) bool { return strings.Contains(text, "+"+trait) }
		name, _, _ := strings.Cut(text, "+")
		o.Network = Network{ID: NetworkID(name), Subnets: []Subnet{four}}
		o.Network.Spec = NetworkSpec{Name: name, Driver: DriverOverlay, Internal: has("internal"), LAN: has("lan")}
		if has("v6") {
			o.Network.Subnets = append(o.Network.Subnets, six)
		}
		if has("lan") {
			o.Network.Spec.Driver = DriverMacvlan
		}
		if has("priority") {
			o.Priority = 1
		}
		return o
	}
	ports, ipv6, all := RouteNeeds{Ports: true}, RouteNeeds{IPv6: true}, RouteNeeds{Ports: true, IPv6: true}
	for _, c := range []struct {
		networks         string
		needs            RouteNeeds
		sandbox, service NetworkID
	}{
		{"b a", all, "a", "a"},
		{"a b+v6", ipv6, "b", "b"},
		{"a b+v6", ports, "a", "a"},
		{"a+priority b+v6", all, "a", "b"}, // services have no priorities
		{"a+v6+internal b", all, "b", "b"},
		{"a+internal", all, "", ""},
		{"a+v6+lan b", all, "b", "b"},
		{"a b+lan", ipv6, "a", "b"},
		{"a+lan", ports, "a", ""},
	} {
		var options []RouteOption
		var networks []Network
		for text := range strings.FieldsSeq(c.networks) {
			options, networks = append(options, parse(text)), append(networks, parse(text).Network)
		}
		if got := DefaultRouteNetwork(options, c.needs); got != c.sandbox {
			t.Errorf("%s, %+v: a sandbox takes %q, want %q", c.networks, c.needs, got, c.sandbox)
		}
		if got := ServiceRouteNetwork(networks, c.needs); got != c.service {
			t.Errorf("%s, %+v: a service takes %q, want %q", c.networks, c.needs, got, c.service)
		}
	}
}
