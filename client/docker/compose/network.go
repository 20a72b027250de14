package compose

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Network is a network that services of a stack use. Of an external one, Spec has only the name and the
// protections that the files count on.
type Network struct {
	Place
	Spec     model.NetworkSpec
	External bool
	// SaysIPv6 is set if the files decide whether it has IPv6.
	SaysIPv6 bool
	// Spelled has the protections that they decide about.
	Spelled protections.Kind
}

// networksOf returns the keys of a service's networks.
func networksOf(service *node) []string {
	if keys := service.get("networks").names(); len(keys) > 0 || networkMode(service) != nil {
		return keys
	}
	return []string{"default"}
}

func (b *builder) attachments(service string, n *node) (out []swarm.NetworkAttachmentConfig) {
	if networkMode(n) != nil {
		return b.modeAttachments(n)
	}
	for _, key := range networksOf(n) {
		at := cmp.Or(n.get("networks", key), n)
		declared := b.root.get("networks", key)
		if key != "default" {
			b.declared("networks", key, at.Place)
		}
		b.networks[key] = cmp.Or(declared, at).Place
		name, _ := b.nameOf(key, declared)
		a := swarm.NetworkAttachmentConfig{Target: name, Aliases: at.get("aliases").strs()}
		if !slices.Contains(driver.Predefined(), name) {
			a.Aliases = append(a.Aliases, service)
		}
		out = append(out, a)
	}
	slices.SortFunc(out, func(a, b swarm.NetworkAttachmentConfig) int { return cmp.Compare(a.Target, b.Target) })
	return out
}

// onNodeNetworks adapts a spec to the networks host and bridge, which every node has.
func (b *builder) onNodeNetworks(s *Service) {
	spec, at := &s.Spec, s.At("networks")
	is := func(name model.NetworkID) func(model.NetworkAttachment) bool {
		return func(a model.NetworkAttachment) bool { return a.Network == name }
	}
	if slices.ContainsFunc(spec.Networks, is(model.DriverBridge)) && len(spec.Networks) > 1 {
		b.warn(at, "the network bridge is ignored: tasks are on it only if they have no other")
	}
	spec.Networks = slices.DeleteFunc(spec.Networks, is(model.DriverBridge))
	switch {
	case slices.ContainsFunc(spec.Networks, is(model.DriverNone)):
		b.refuse(at, "the network none cannot be declared: write network_mode: none")
	case !slices.ContainsFunc(spec.Networks, is(model.DriverHost)):
	case len(spec.Networks) > 1 || len(spec.Networks[0].Aliases) > 0:
		b.refuse(at, "the network host goes with no other network, and with no alias")
	default:
		if len(spec.Ports) > 0 {
			b.decide(s.At("ports"), "ignored: on the network host, tasks listen on their nodes")
		}
		spec.Networks[0].Network, spec.Ports = model.PredefinedNetworkID(model.DriverHost), nil
	}
}

func (b *builder) usedNetworks() (out []Network) {
	own := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(b.networks)) {
		n, nw := b.root.get("networks", key), Network{Place: b.networks[key]}
		nw.Spec.Name, nw.External = b.nameOf(key, n)
		switch {
		case nw.External && slices.Contains(driver.Predefined(), nw.Spec.Name):
			continue
		case nw.External:
			b.protections(&nw, n)
		case own[nw.Spec.Name]:
			b.refuse(nw.Place, "another network of the stack has the name %s, too", nw.Spec.Name)
		default:
			own[nw.Spec.Name] = true
			b.network(&nw, n)
		}
		out = append(out, nw)
	}
	return out
}

func (b *builder) network(nw *Network, n *node) {
	s := &nw.Spec
	s.Driver, s.Labels = model.DriverOverlay, b.labels(n.get("labels"))
	if labels := n.get("labels"); labels != nil {
		b.refuseLabels(labels.Place, ownlabels.Network, s.Labels)
	}
	s.Attachable = b.truth(n.get("attachable"))
	s.IPv6, nw.SaysIPv6 = b.truth(n.get("enable_ipv6")), n.get("enable_ipv6") != nil
	switch d := n.get("driver"); d.str() {
	case "", s.Driver:
	case model.DriverMacvlan:
		s.Driver = model.DriverMacvlan
		s.LAN = true
	case model.DriverBridge:
		b.decide(d.Place, "the network becomes an overlay, because a bridge does not reach other nodes")
	case "ipvlan":
		b.refuse(d.Place, "there is no driver ipvlan: macvlan also gives services addresses on the LAN")
	default:
		b.refuse(d.Place, "services need an overlay or macvlan network, not %s: leave the driver out", d.text)
	}
	if four := n.get("enable_ipv4"); four != nil && !b.truth(four) {
		b.refuse(four.Place, "every network has IPv4: leave this out")
	}
	if s.LAN {
		b.macvlanOptions(s, n.get("driver_opts"))
	} else {
		b.networkOptions(s, n.get("driver_opts"))
	}
	b.protections(nw, n)
	b.oneOf(n.get("ipam", "driver"), "default")
	for _, c := range n.get("ipam", "config").all() {
		subnet := model.IPAMConfig{
			Subnet: b.prefix(c.get("subnet")), Range: b.prefix(c.get("ip_range")), Gateway: b.addr(c.get("gateway")),
			Aux: map[string]netip.Addr{},
		}
		for _, name := range c.get("aux_addresses").names() {
			subnet.Aux[name] = b.addr(c.get("aux_addresses", name))
		}
		if s.LAN { // files often name the range by its first free address
			subnet.Range = subnet.Range.Masked()
		}
		s.IPAM = append(s.IPAM, subnet)
	}
	b.accept(nw.Place, cmp.Or(s.Validate(), limits.Network(*s).Check()))
}

// protections reads whether a network is internal and encrypted.
func (b *builder) protections(nw *Network, n *node) {
	if internal := n.get("internal"); internal != nil {
		nw.Spec.Internal, nw.Spelled = b.truth(internal), nw.Spelled|protections.Internal
	}
	if encrypted := n.get("driver_opts", model.OptionEncrypted); encrypted != nil && !nw.Spec.LAN {
		nw.Spec.Encrypted, nw.Spelled = encrypted.text == "" || b.truth(encrypted), nw.Spelled|protections.Encryption
	}
}

func (b *builder) networkOptions(s *model.NetworkSpec, n *node) {
	s.Options = map[string]string{}
	for _, name := range n.names() {
		switch v := n.get(name); name {
		case model.OptionEncrypted: // see protections
		case model.OptionMulticast:
			s.Multicast = v.text == "" || b.truth(v)
		case model.OptionMTU, "com.docker.network.driver.mtu":
			s.Options[model.OptionMTU] = v.text
		case model.OptionVNI, "com.docker.network.driver.overlay.vxlanid_list":
			s.Options[model.OptionVNI] = v.text
		default:
			b.foreignOption(s, name, v)
		}
	}
}

func (b *builder) prefix(n *node) netip.Prefix {
	p, err := netip.ParsePrefix(n.str())
	b.want(n, err == nil || n == nil, "a subnet such as 10.1.0.0/24")
	return p
}
