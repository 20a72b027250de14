package driver

import (
	"encoding/json"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
)

// Wish describes an interface in a sandbox that a driver with Addresses Theirs must create.
type Wish struct {
	Network model.NetworkID
	Name    string // name of the network, for messages
	// Conf is the network's configuration (model.Network.Conf). BinDir has the directories of its plugins, or is
	// empty for the default.
	Conf, BinDir string
	// Addrs and MAC are the requested addresses.
	Addrs []netip.Addr
	MAC   model.MAC
	// Ports must be published by the plugins.
	Ports []model.PortSpec
}

// Given has the attributes of the created interface.
type Given struct {
	Addrs []netip.Prefix
	MAC   model.MAC // zero: the interface has none
	// Gateways are the gateways of the default routes, at most one of each family.
	Gateways []netip.Addr
	DNS      model.DNSConfig
}

// Refusal is a permanent error of a driver. Retries do not help, so it is reported to the user.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

// Capabilities of CNI plugins that we use (CONVENTIONS.md of the CNI project, "dynamic plugin specific fields").
const (
	CapPorts = "portMappings"
	CapIPs   = "ips"
	CapMAC   = "mac"
)

// Capable reports whether a plugin of a CNI configuration declares a capability.
func Capable(conf, capability string) bool {
	var list struct {
		Plugins []struct{ Capabilities map[string]bool }
	}
	if json.Unmarshal([]byte(conf), &list) != nil {
		return false
	}
	for _, p := range list.Plugins {
		if p.Capabilities[capability] {
			return true
		}
	}
	return false
}

// Leftover is an attachment that a driver has failed to remove. Its addresses may still be allocated.
type Leftover struct {
	Sandbox  string // id
	Why      string
	Attempts int
	File     string // its record; without it, the driver gives up
}
