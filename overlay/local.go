package overlay

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/swarmnet/swarmnet/model"
)

// Options of bridge networks, with docker's names. Each also has a short name of ours.
const (
	OptionICC        = "com.docker.network.bridge.enable_icc"           // false: members cannot reach each other; short: icc
	OptionMasquerade = "com.docker.network.bridge.enable_ip_masquerade" // false: members keep their source address; short: masquerade
	OptionMTU        = "com.docker.network.driver.mtu"                  // octets, can only lower the MTU; short: mtu
)

// defaultMTU is the MTU of Ethernet (RFC 894), for a host without a default route.
const defaultMTU = 1500

// computeLocal returns a node-local network. Its MTU is that of the device with the host's default route, because
// packets are not encapsulated.
func computeLocal(set model.AssignmentSet, n model.Network, eps []model.PeerEndpoint, mtu int) Network {
	if mtu < minMTU {
		mtu = defaultMTU
	}
	out := Network{
		ID: n.ID, VNI: n.VNI, MTU: lowered(n, mtu), MAC: model.GatewayMAC(n.VNI), Addrs: gateways(n),
		Isolated: Isolated(n), Routed: Routed(n),
	}
	for _, ep := range eps {
		if ep.Node == set.Self && len(ep.Addrs) > 0 {
			out.Locals = append(out.Locals, Neighbour{MAC: ep.MAC, Addrs: hosts(ep.Addrs)})
		}
	}
	slices.SortFunc(out.Addrs, comparePrefix)
	slices.SortFunc(out.Locals, func(a, b Neighbour) int { return bytes.Compare(a.MAC[:], b.MAC[:]) })
	return out
}

// Isolated reports whether the members of a bridge network cannot reach each other. Their bridge ports must be
// isolated then.
func Isolated(n model.Network) bool {
	return n.Spec.Driver == model.DriverBridge && off(n, "icc", OptionICC)
}

// Routed reports whether the members of a node-local network keep their source address when they leave the node.
func Routed(n model.Network) bool { return n.VNI.Local() && off(n, "masquerade", OptionMasquerade) }

// off reports whether an option is false under one of its names. Invalid values are ignored, because they are refused
// when a network is created.
func off(n model.Network, names ...string) bool {
	for _, name := range names {
		if on, err := strconv.ParseBool(n.Spec.Options[name]); err == nil {
			return !on
		}
	}
	return false
}
