package dockerspec

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// attachments reads the networks. The daemon turns those named host and none into modes.
func (r *reader) attachments(s *model.SandboxSpec, d ContainerRequest) {
	h, endpoints := value(d.HostConfig), value(d.NetworkingConfig).EndpointsConfig
	mode, names := h.NetworkMode, sortedKeys(endpoints)
	first := cmp.Or(string(mode), "default")
	switch i := slices.Index(names, first); {
	case value(d.Config).NetworkDisabled:
		names = []string{model.DriverNone}
	case mode.IsContainer():
		s.Mode, s.SharedWith = model.ModeShared, model.TaskID(mode.ConnectedContainer())
		names = slices.DeleteFunc(names, func(name string) bool { return name == first })
	case i >= 0:
		names = append([]string{first}, slices.Delete(names, i, i+1)...)
	case len(names) == 0 || first == model.DriverHost || first == model.DriverNone:
		names = append([]string{first}, names...)
	default:
		r.passes(first != "default" && first != model.DriverBridge, "HostConfig.NetworkMode",
			"a name that is not among the endpoints")
	}
	for i, name := range names {
		e := value(endpoints[name])
		if i == 0 && len(e.MacAddress) == 0 {
			e.MacAddress = d.MacAddress
		}
		s.Networks = append(s.Networks, r.endpoint("NetworkingConfig.EndpointsConfig."+name, name, e))
	}
	r.passes(len(names) == 0 && len(d.MacAddress) > 0, "MacAddress", "an Ethernet address without a network")
	s.Task.Hosts = each(h.ExtraHosts, func(text string) model.HostEntry {
		entry, err := parse.Host("add-host", text)
		r.check("HostConfig.ExtraHosts", err)
		return entry
	})
}

// AttachmentFromDocker returns the attachment to a network for the settings of an endpoint, which may be nil.
func AttachmentFromDocker(name string, e *network.EndpointSettings) (model.NetworkAttachment, error) {
	var r reader
	a := r.endpoint("EndpointConfig", name, value(e))
	return a, r.refusal
}

// endpoint reads the settings of an endpoint. As for Docker, the fields that only describe one do not count.
func (r *reader) endpoint(field, name string, e network.EndpointSettings) model.NetworkAttachment {
	if name == "default" {
		name = model.DriverBridge
	}
	fixed := value(e.IPAMConfig)
	r.lacks(len(e.DriverOpts) > 0, field+".DriverOpts", "options for the driver of an endpoint")
	r.lacks(len(fixed.LinkLocalIPs) > 0, field+".IPAMConfig.LinkLocalIPs", "fixed link-local addresses")
	a := model.NetworkAttachment{Network: model.NetworkID(name), Aliases: texts(e.Aliases)}
	a.GatewayPriority = e.GwPriority
	for _, addr := range []netip.Addr{fixed.IPv4Address, fixed.IPv6Address} {
		if addr.IsValid() {
			a.Addrs = append(a.Addrs, addr.Unmap())
		}
	}
	if n := copy(a.MAC[:], e.MacAddress); n > 0 && len(e.MacAddress) != len(a.MAC) {
		r.refuse(field+".MacAddress", "an Ethernet address has six bytes")
	}
	// A copy of a container must not fix the Ethernet address that goes with the original's IP address, or the next
	// container with that IP address would be refused.
	if had := cmp.Or(e.IPAddress, e.GlobalIPv6Address); had.IsValid() && a.MAC == model.MACFor(had) {
		a.MAC = model.MAC{}
	}
	return a
}

func sortedPorts[V any](m map[network.Port]V) []network.Port {
	return slices.SortedFunc(maps.Keys(m), func(a, b network.Port) int {
		return cmp.Or(cmp.Compare(a.Num(), b.Num()), cmp.Compare(a.Proto(), b.Proto()))
	})
}

func (r *reader) published(s *model.SandboxSpec, c container.Config, h container.HostConfig,
	image container.Config) {
	const field = "HostConfig.PortBindings"
	all := network.PortMap{}
	maps.Copy(all, h.PortBindings)
	for _, p := range append(sortedPorts(c.ExposedPorts), sortedPorts(image.ExposedPorts)...) {
		if len(all[p]) == 0 && h.PublishAllPorts {
			all[p] = []network.PortBinding{{}}
		}
	}
	for _, p := range sortedPorts(all) {
		for _, b := range all[p] {
			text := p.String()
			if b.HostPort != "" && b.HostPort != "0" {
				text = b.HostPort + ":" + text
			}
			ports, err := parse.HostPort(text)
			if err != nil || strings.ContainsAny(b.HostPort, ":=/") {
				r.refuse(field, "%s cannot be published at %q: expected TCP or UDP, and PORT[-PORT]", p, b.HostPort)
			}
			for _, port := range ports {
				s.Ports = append(s.Ports, port.At(b.HostIP.Unmap()))
			}
		}
	}
	if h.NetworkMode == model.DriverHost {
		r.passes(len(s.Ports) > 0, field, "publishing ports on the network host")
		s.Ports = nil
	}
}
