package dockerspec

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// vniOption is Docker's name of the option for a VXLAN identifier.
const vniOption = "com.docker.network.driver.overlay.vxlanid_list"

// NetworkFromDocker returns the spec for a request to create a network. It is not validated.
func NetworkFromDocker(d network.CreateRequest) (model.NetworkSpec, error) {
	var r reader
	s := model.NetworkSpec{
		Name: d.Name, Driver: cmp.Or(d.Driver, model.DriverBridge), Labels: labels(d.Labels),
		Options: labels(d.Options), Internal: d.Internal, Attachable: d.Attachable, Ingress: d.Ingress,
		IPv6: value(d.EnableIPv6), ConfigOnly: d.ConfigOnly, ConfigFrom: value(d.ConfigFrom).Network,
	}
	if vni, ok := s.Options[vniOption]; ok {
		delete(s.Options, vniOption)
		s.Options[model.OptionVNI] = vni
	}
	ipam := value(d.IPAM)
	s.IPAM = each(ipam.Config, func(c network.IPAMConfig) model.IPAMConfig {
		return model.IPAMConfig{Subnet: c.Subnet, Gateway: c.Gateway, Range: c.IPRange, Aux: c.AuxAddress}
	})
	s, err := InScope(s, d.Scope)
	r.check("Scope", err)
	r.lacks(!or(d.EnableIPv4, true), "EnableIPv4", "network without IPv4")
	r.lacks(cmp.Or(ipam.Driver, "default") != "default" || len(ipam.Options) > 0, "IPAM", "drivers for addresses")
	return s, r.refusal
}

// InScope returns a spec for a scope, in Docker's words or ours. An empty one stands for the driver's default.
func InScope(s model.NetworkSpec, scope string) (model.NetworkSpec, error) {
	word := cmp.Or(map[string]string{"node": "local", "cluster": "swarm"}[scope], scope)
	s.LAN = s.Driver == model.DriverMacvlan && word == "swarm"
	if word != "" && word != Scope(model.Network{Spec: s}) {
		return s, fmt.Errorf("swarmnet has no %s network of scope %s", s.Driver, scope)
	}
	return s, nil
}

// Subnets returns the subnets that Docker shows for a network. A config-only one has them only in its spec.
func Subnets(n model.Network) []model.Subnet {
	if !n.Spec.ConfigOnly {
		return n.Subnets
	}
	return each(n.Spec.IPAM, func(c model.IPAMConfig) model.Subnet {
		return model.Subnet{Prefix: c.Subnet, Gateway: c.Gateway, Range: c.Range, Aux: c.Aux}
	})
}

// Scope returns Docker's word for the scope of a network.
func Scope(n model.Network) string {
	if driver.Of(n).Cluster {
		return "swarm"
	}
	return "local"
}

// NetworkToDocker returns a network without its members.
func NetworkToDocker(n model.Network) network.Network {
	s := n.Spec
	d := network.Network{
		ID: string(n.ID), Name: s.Name, Created: n.Meta.CreatedAt, Scope: Scope(n), Driver: s.Driver,
		EnableIPv4: true, EnableIPv6: s.IPv6, Internal: s.Internal, Attachable: s.Attachable, Ingress: s.Ingress,
		IPAM:    network.IPAM{Driver: "default", Config: []network.IPAMConfig{}},
		Options: NetworkOptions(n), Labels: map[string]string{},
		ConfigOnly: s.ConfigOnly, ConfigFrom: network.ConfigReference{Network: s.ConfigFrom},
	}
	maps.Copy(d.Labels, s.Labels)
	if s.Driver == model.DriverNone {
		d.Driver = "null"
	}
	if _, named := d.Options[model.OptionEncrypted]; n.Encrypted && !named {
		d.Options[model.OptionEncrypted] = ""
	}
	for _, sub := range Subnets(n) {
		d.IPAM.Config = append(d.IPAM.Config,
			network.IPAMConfig{Subnet: sub.Prefix, Gateway: sub.Gateway, IPRange: sub.Range, AuxAddress: sub.Aux})
	}
	return d
}

// NetworkOptions returns the options of a network under Docker's names.
func NetworkOptions(n model.Network) map[string]string {
	out := map[string]string{}
	maps.Copy(out, n.Spec.Options)
	for _, o := range driver.Of(n).Options {
		if text, ok := out[o.Name]; ok && o.Docker != "" {
			delete(out, o.Name)
			out[o.Docker] = text
		}
	}
	if n.Spec.Multicast {
		out[model.OptionMulticast] = ""
	}
	if n.VNI != 0 && !n.VNI.Local() && !n.Spec.LAN {
		out[vniOption] = n.VNI.String()
	}
	return out
}
