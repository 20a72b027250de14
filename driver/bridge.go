package driver

import (
	"net/netip"
	"strings"
)

const ofBridge = "com.docker.network.bridge."

// BridgeName is Docker's option for the name of a bridge on the host. It has no effect: our bridges are in the fabric.
const BridgeName = ofBridge + "name"

// inertOptions are Docker's options of a bridge that change nothing here, with the values for which that is safe. Other
// values, and unknown options, may be meant to restrict access.
var inertOptions = []Option{
	{Name: BridgeName},
	{Name: ofBridge + "default_bridge", Values: truth},
	{Name: ofBridge + "gateway_mode_ipv4", Values: []string{"nat"}},
	{Name: ofBridge + "gateway_mode_ipv6", Values: []string{"nat"}},
	{Name: ofBridge + "inhibit_ipv4", Values: []string{"false"}},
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
