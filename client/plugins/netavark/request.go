package netavark

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/plugins/adoption"
	"github.com/swarmnet/swarmnet/model"
)

// maxPorts bounds the ports of a container while ranges are written out. The daemon's limit is lower.
const maxPorts = 2 << 16

// network is a network of Podman.
type network struct {
	Name            string
	Subnets, Routes []any
	IPv6            bool `json:"ipv6_enabled"`
	Internal        bool
	Options         map[string]string
}

// ours returns the name of swarmnet's network.
func (n network) ours() model.NetworkID {
	return model.NetworkID(cmp.Or(n.Options["network"], n.Name))
}

// validate refuses the settings that would have no effect.
func (n network) validate() error {
	switch {
	case n.Name == "":
		return errors.New("the network has no name")
	case len(n.Subnets)+len(n.Routes) > 0 || n.IPv6 || n.Internal:
		return errors.New("swarmnet's network decides on --subnet, --route, --ipv6 and --internal: leave them out")
	}
	_, err := n.servers()
	return cmp.Or(only(n.Options, "dns", "network", "service", "socket"), err)
}

// servers returns the name servers for other names than the cluster's.
func (n network) servers() (out []netip.Addr, err error) {
	for text := range strings.FieldsFuncSeq(n.Options["dns"], func(c rune) bool { return c == ',' }) {
		server, err := netip.ParseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("name server %q is not an IP address", text)
		}
		out = append(out, server)
	}
	return adoption.Upstream(out), nil
}

func only(options map[string]string, known ...string) error {
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(known, key) {
			return fmt.Errorf("the option %q is unknown: the driver has %s", key, strings.Join(known, ", "))
		}
	}
	return nil
}

// request is the input of setup and teardown.
type request struct {
	ContainerID   string      `json:"container_id"`
	ContainerName string      `json:"container_name"`
	Ports         []portRange `json:"port_mappings"`
	Network       network
	Endpoint      struct {
		Aliases   []string
		Interface string   `json:"interface_name"`
		IPs       []string `json:"static_ips"`
		MAC       string   `json:"static_mac"`
		Options   map[string]string
	} `json:"network_options"`
}

type portRange struct {
	Target    uint16     `json:"container_port"`
	Published uint16     `json:"host_port"`
	HostIP    netip.Addr `json:"host_ip"`
	Protocol  string     // one, or several with commas
	Range     uint16     // number of ports; 0 is one
}

func (r request) owner() string { return "podman/" + r.Network.Name }

// spec returns the sandbox that Podman asks for.
func (r request) spec() (spec model.SandboxSpec, err error) {
	e := r.Endpoint
	if e.Interface == "" {
		return spec, errors.New("the input names no interface")
	}
	att := model.NetworkAttachment{Network: r.Network.ours()}
	att.Aliases = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(e.Aliases))), adoption.Unresolvable)
	if err := only(e.Options, "service"); err != nil {
		return spec, err
	}
	if err := adoption.Fix(&att, e.IPs, e.MAC); err != nil {
		return spec, err
	}
	spec.Networks = []model.NetworkAttachment{att}
	if !adoption.Unresolvable(r.ContainerName) {
		spec.Name = r.ContainerName
	}
	if spec.Task.DNS.Servers, err = r.Network.servers(); err != nil {
		return spec, err
	}
	if service := cmp.Or(e.Options["service"], r.Network.Options["service"]); service != "" {
		spec.Task.Labels = map[string]string{adoption.ServiceLabel: service}
	}
	for _, p := range r.Ports {
		if spec.Ports, err = p.appendTo(spec.Ports); err != nil {
			return spec, err
		}
	}
	return spec, nil
}

func (r portRange) appendTo(ports []model.PortSpec) ([]model.PortSpec, error) {
	count := max(r.Range, 1)
	if max(r.Target, r.Published) > math.MaxUint16-(count-1) {
		return nil, fmt.Errorf("%d ports from %d:%d on end above 65535", count, r.Published, r.Target)
	}
	for protocol := range strings.SplitSeq(r.Protocol, ",") {
		if len(ports)+int(count) > maxPorts {
			return nil, errors.New("the container publishes too many ports")
		}
		for i := range count {
			p, err := adoption.Port(protocol, r.HostIP, r.Published+i, r.Target+i)
			if err != nil {
				return nil, err
			}
			ports = append(ports, p)
		}
	}
	return ports, nil
}
