package dockerapi

import (
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/model"
)

// endpoints describes the endpoints of a container, by the names of their networks.
func (v boxView) endpoints(b box) map[string]*network.EndpointSettings {
	out := map[string]*network.EndpointSettings{}
	if name := b.Spec.Mode.String(); len(b.Endpoints) == 0 && (name == "host" || name == "none") {
		out[name] = &network.EndpointSettings{NetworkID: string(model.PredefinedNetworkID(name))}
	}
	for _, e := range b.Endpoints {
		var asked model.NetworkAttachment
		for _, a := range b.Spec.Networks {
			if a.Network == e.Network {
				asked = a
			}
		}
		name := v.networkName(e.Network)
		d := dockerspec.EndpointToDocker(e, asked, v.networks[e.Network])
		if !b.Active() { // another container may have its addresses
			d = &network.EndpointSettings{
				NetworkID: d.NetworkID, Aliases: d.Aliases, GwPriority: d.GwPriority, IPAMConfig: d.IPAMConfig,
				MacAddress: fixedMAC(asked),
			}
		}
		if name != model.DriverBridge { // which has no names
			d.Links = b.Spec.Links
			d.DNSNames = b.dnsNames(e)
		}
		out[name] = d
	}
	return out
}

// dnsNames returns the names of an endpoint in Docker's order. There are none before the first start.
func (b box) dnsNames(e model.Endpoint) (names []string) {
	if b.State == model.SandboxCreated {
		return nil
	}
	all := slices.Concat([]string{b.Spec.Name}, e.Aliases, []string{model.ShortID(b.ID), b.Spec.Task.Hostname})
	for _, name := range all {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// mainMAC returns the fixed Ethernet address on the network that mode names, or nil.
func (v boxView) mainMAC(b box, mode container.NetworkMode) network.HardwareAddr {
	if mode.IsDefault() {
		mode = model.DriverBridge
	}
	for _, a := range b.Spec.Networks {
		if string(mode) == v.networkName(a.Network) || string(mode) == string(a.Network) {
			return fixedMAC(a)
		}
	}
	return nil
}

func fixedMAC(a model.NetworkAttachment) network.HardwareAddr {
	if a.MAC.IsZero() {
		return nil
	}
	return a.MAC[:]
}
