package cniplugin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/swarmnet/swarmnet/client/plugins/adoption"
	"github.com/swarmnet/swarmnet/model"
)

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
func (c *config) spec(cniArgs string) (spec model.SandboxSpec, err error) {
	args := map[string]string{}
	for pair := range strings.SplitSeq(cniArgs, ";") {
		key, value, _ := strings.Cut(pair, "=")
		args[key] = value
	}
	att, err := c.attachment(args)
	if err != nil {
		return spec, err
	}
	spec.Networks = []model.NetworkAttachment{att}
	if name := cmp.Or(args["K8S_POD_NAME"], args["NERDCTL_CNI_DHCP_HOSTNAME"]); !adoption.Unresolvable(name) {
		spec.Name = name
	}
	spec.Task.Labels = map[string]string{}
	maps.Copy(spec.Task.Labels, c.Labels)
	service := cmp.Or(args["SWARMNET_SERVICE"], c.RuntimeConfig.Annotations[adoption.ServiceLabel], c.Service)
	if service != "" {
		spec.Task.Labels[adoption.ServiceLabel] = service
	}
	servers := slices.Clone(c.RuntimeConfig.DNS.Servers)
	for _, text := range c.DNS.Nameservers {
		server, err := netip.ParseAddr(text)
		if err != nil {
			return spec, fmt.Errorf("name server %q is not an IP address", text)
		}
		servers = append(servers, server)
	}
	spec.Task.DNS.Servers = adoption.Upstream(servers)
	for _, m := range c.RuntimeConfig.PortMappings {
		p, err := adoption.Port(m.Protocol, m.HostIP, m.HostPort, m.ContainerPort)
		if err != nil {
			return spec, err
		}
		spec.Ports = append(spec.Ports, p)
	}
	return spec, nil
}

func (c *config) network() model.NetworkID { return model.NetworkID(cmp.Or(c.Network, c.Name)) }

func (c *config) attachment(args map[string]string) (model.NetworkAttachment, error) {
	att := model.NetworkAttachment{Network: c.network()}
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
	err := adoption.Fix(&att, ips, cmp.Or(c.RuntimeConfig.MAC, args["MAC"]))
	return att, err
}
