package cniplugin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/swarmnet/swarmnet"
)

// serviceLabel is the label, and the annotation of a pod, that names the service to join.
const serviceLabel = "swarmnet.service"

// config is the plugin's entry in a network configuration, with the additions of the runtime.
type config struct {
	types.PluginConf
	Network string // default: the name of the configuration
	Service string
	Socket  string
	Labels  map[string]string

	RuntimeConfig struct {
		PortMappings []portMapping
		Aliases      json.RawMessage
		IPs          []string
		MAC          string
		DNS          struct{ Servers []netip.Addr }
		Annotations  map[string]string `json:"io.kubernetes.cri.pod-annotations"`
	}
}

type portMapping struct {
	HostPort, ContainerPort uint16
	Protocol                string
	HostIP                  netip.Addr
}

func (c *config) owner() string { return "cni/" + c.Name }

// spec returns the sandbox that the configuration and $CNI_ARGS ask for.
func (c *config) spec(cniArgs string) (spec swarmnet.SandboxSpec, err error) {
	args := map[string]string{}
	for pair := range strings.SplitSeq(cniArgs, ";") {
		key, value, _ := strings.Cut(pair, "=")
		args[key] = value
	}
	att, err := c.attachment(args)
	if err != nil {
		return spec, err
	}
	spec.Networks = []swarmnet.NetworkAttachment{att}
	if name := cmp.Or(args["K8S_POD_NAME"], args["NERDCTL_CNI_DHCP_HOSTNAME"]); !unresolvable(name) {
		spec.Name = name
	}
	spec.Task.Labels = map[string]string{}
	maps.Copy(spec.Task.Labels, c.Labels)
	if service := cmp.Or(args["SWARMNET_SERVICE"], c.RuntimeConfig.Annotations[serviceLabel], c.Service); service != "" {
		spec.Task.Labels[serviceLabel] = service
	}
	servers := slices.Clone(c.RuntimeConfig.DNS.Servers)
	for _, text := range c.DNS.Nameservers {
		server, err := netip.ParseAddr(text)
		if err != nil {
			return spec, fmt.Errorf("name server %q is not an IP address", text)
		}
		servers = append(servers, server)
	}
	spec.Task.DNS.Servers = slices.DeleteFunc(servers, func(a netip.Addr) bool { return a == resolver() })
	for _, m := range c.RuntimeConfig.PortMappings {
		p := swarmnet.PortSpec{Target: m.ContainerPort, Published: m.HostPort, Mode: swarmnet.PublishHost}
		switch strings.ToLower(m.Protocol) {
		case "", "tcp":
			p.Protocol = swarmnet.TCP
		case "udp":
			p.Protocol = swarmnet.UDP
		default:
			return spec, fmt.Errorf("port %d has the protocol %q: tcp or udp is wanted", m.HostPort, m.Protocol)
		}
		if !m.HostIP.IsUnspecified() {
			p.HostIP = m.HostIP
		}
		spec.Ports = append(spec.Ports, p)
	}
	return spec, nil
}

func resolver() netip.Addr { return netip.MustParseAddrPort(swarmnet.ResolverAddr).Addr() }

// unresolvable reports whether DNS cannot have a container's name. The container then starts without it.
func unresolvable(name string) bool { return swarmnet.ValidateSandboxName(name) != nil }

func (c *config) attachment(args map[string]string) (swarmnet.NetworkAttachment, error) {
	att := swarmnet.NetworkAttachment{Network: swarmnet.NetworkID(cmp.Or(c.Network, c.Name))}
	if raw := c.RuntimeConfig.Aliases; raw != nil && json.Unmarshal(raw, &att.Aliases) != nil {
		var byNetwork map[string][]string // podman's form
		if json.Unmarshal(raw, &byNetwork) != nil {
			return att, errors.New("the aliases are not a list of names")
		}
		att.Aliases = byNetwork[c.Name]
	}
	ips := c.RuntimeConfig.IPs
	if len(ips) == 0 && args["IP"] != "" {
		ips = strings.Split(args["IP"], ",")
	}
	for _, ip := range ips {
		text, _, _ := strings.Cut(ip, "/")
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return att, fmt.Errorf("%q is not an IP address", ip)
		}
		att.Addrs = append(att.Addrs, addr)
	}
	if text := cmp.Or(c.RuntimeConfig.MAC, args["MAC"]); text != "" {
		mac, _ := net.ParseMAC(text)
		if len(mac) != len(att.MAC) {
			return att, fmt.Errorf("%q is not an Ethernet address", text)
		}
		att.MAC = swarmnet.MAC(mac)
	}
	return att, nil
}
