package model

import (
	"cmp"
	"net/netip"
	"slices"
)

// RouteOption is a network of a sandbox that could have its default route.
type RouteOption struct {
	Network  Network
	Priority int // see EndpointSettings.GatewayPriority
	// Gateways are those that the network's driver has reported, if it manages the addresses itself.
	Gateways []netip.Addr
}

// RouteNeeds says what a default route should carry besides IPv4.
type RouteNeeds struct{ Ports, IPv6 bool }

// DefaultRouteNetwork returns the network for a sandbox's default route, or "" if none has a gateway. As in Docker, the
// highest priority wins, then a network that can carry what the sandbox needs, and then the first name.
//
// The replicated state calls it without needs, so that order must never change.
func DefaultRouteNetwork(options []RouteOption, needs RouteNeeds) NetworkID {
	options = slices.DeleteFunc(slices.Clone(options), func(o RouteOption) bool { return !o.hasGateway() })
	if len(options) == 0 {
		return ""
	}
	return slices.MinFunc(options, func(a, b RouteOption) int {
		return cmp.Or(
			cmp.Compare(b.Priority, a.Priority),
			trueFirst(needs.Ports && a.carriesPorts(), needs.Ports && b.carriesPorts()),
			trueFirst(needs.IPv6 && a.isDualStack(), needs.IPv6 && b.isDualStack()),
			cmp.Compare(a.Network.Spec.Name, b.Network.Spec.Name))
	}).Network.ID
}

// ServiceRouteNetwork is DefaultRouteNetwork for a service's task on some networks. A LAN comes first, because broadcast
// and multicast follow that route. But a task with published ports never has it there.
func ServiceRouteNetwork(networks []Network, needs RouteNeeds) NetworkID {
	var onLAN, inFabric []RouteOption
	for _, n := range networks {
		switch {
		case !n.Spec.LAN:
			inFabric = append(inFabric, RouteOption{Network: n})
		case !needs.Ports:
			onLAN = append(onLAN, RouteOption{Network: n})
		}
	}
	return cmp.Or(DefaultRouteNetwork(onLAN, needs), DefaultRouteNetwork(inFabric, needs))
}

func (o RouteOption) hasGateway() bool {
	return o.Network.HasGateway() && (o.Network.Conf == "" || len(o.Gateways) > 0)
}

// carriesPorts reports whether the network passes the fabric, which forwards published ports.
func (o RouteOption) carriesPorts() bool {
	return o.Network.Spec.Driver == DriverOverlay || o.Network.Spec.Driver == DriverBridge
}

func (o RouteOption) isDualStack() bool {
	if o.Network.Conf != "" {
		return slices.ContainsFunc(o.Gateways, netip.Addr.Is4) && slices.ContainsFunc(o.Gateways, netip.Addr.Is6)
	}
	return len(o.Network.Families()) == 2
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
