package driver

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

const ofBridge = "com.docker.network.bridge."

// BridgeName is Docker's option for the name of a bridge on the host. It has no effect: our bridges are in the fabric.
const BridgeName = ofBridge + "name"

// isolated is Docker's gateway mode in which a network cannot reach the host. Every internal network is like that here.
const isolated = "isolated"

// inertOptions are Docker's options of a bridge that change nothing here, with the values for which that is safe. Other
// values, and unknown options, may be meant to restrict access.
var inertOptions = []Option{
	{Name: BridgeName},
	{Name: ofBridge + "default_bridge", Values: truth},
	{Name: ofBridge + "gateway_mode_ipv4", Values: []string{"nat", isolated}},
	{Name: ofBridge + "gateway_mode_ipv6", Values: []string{"nat", isolated}},
	{Name: ofBridge + "inhibit_ipv4", Values: []string{"false"}},
}

// CheckGatewayMode returns an error if a network asks for isolation, but has a gateway.
func CheckGatewayMode(spec model.NetworkSpec) error {
	for _, option := range []string{ofBridge + "gateway_mode_ipv4", ofBridge + "gateway_mode_ipv6"} {
		if spec.Options[option] == isolated && !spec.Internal {
			return fmt.Errorf("option %s=%s is not possible on a network with a gateway: add --internal", option, isolated)
		}
	}
	return nil
}

// malformed returns a description of the values of an option, or "" if value is one of them.
func malformed(option, value string) (expected string) {
	switch option {
	case HostBinding:
		addr, err := netip.ParseAddr(value)
		if err != nil || !addr.Is4() || addr.IsMulticast() {
			return "an IPv4 address of the host"
		}
	case InterfacePrefix:
		if len(value) > 12 || strings.Trim(value, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return "at most 12 lower-case letters, digits, '-' and '_'"
		}
	}
	return ""
}
