package dockerspec

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/swarmnet/swarmnet/model"
)

// SandboxToDocker returns the settings of a container. As in Docker, they include those that it takes from its image.
// They are spelled as in DockerForm. The Image of a program of the host is that program.
func SandboxToDocker(s model.SandboxSpec, image container.Config) (*container.Config, *container.HostConfig) {
	t, d := s.Task, containerTo(s.Task)
	c := &container.Config{
		Image: d.Image, Entrypoint: d.Command, Cmd: d.Args, Hostname: t.Hostname, Tty: t.TTY, OpenStdin: t.Stdin,
		User: cmp.Or(t.User, image.User), WorkingDir: cmp.Or(t.Dir, image.WorkingDir), Volumes: image.Volumes,
		StopSignal: cmp.Or(t.StopSignal, image.StopSignal), Healthcheck: d.Healthcheck, Env: d.Env,
		Domainname: t.Sysctls["kernel.domainname"], AttachStdin: t.Stdin, AttachStdout: true, AttachStderr: true,
		Labels: map[string]string{}, ExposedPorts: network.PortSet{},
	}
	switch {
	case t.Container == nil && len(t.Command) > 0:
		c.Image = t.Command[0]
	case len(c.Entrypoint) == 0 && len(c.Cmd) == 0:
		c.Entrypoint, c.Cmd = image.Entrypoint, image.Cmd
	case len(c.Entrypoint) == 0:
		c.Entrypoint = image.Entrypoint
	case len(c.Entrypoint) == 1 && c.Entrypoint[0] == "":
		c.Entrypoint = []string{}
	}
	for _, e := range image.Env {
		name, _, _ := strings.Cut(e, "=")
		if !slices.ContainsFunc(d.Env, func(own string) bool { return strings.HasPrefix(own+"=", name+"=") }) {
			c.Env = append(c.Env, e)
		}
	}
	if h := c.Healthcheck; h != nil && t.Health != nil { // a copy of the container also takes these from its image
		unset := t.Health.Defaults
		h.Interval, h.Timeout = ifUnset(unset.Interval, h.Interval), ifUnset(unset.Timeout, h.Timeout)
		h.Retries = ifUnset(int(unset.Retries), h.Retries)
	}
	if t.StopGracePeriod != 0 {
		c.StopTimeout = new(int(t.StopGracePeriod / time.Second))
	}
	maps.Copy(c.Labels, image.Labels)
	maps.Copy(c.Labels, t.Labels)
	maps.Copy(c.ExposedPorts, image.ExposedPorts)
	h := hostConfigTo(s)
	for p := range h.PortBindings {
		c.ExposedPorts[p] = struct{}{}
	}
	settings{c, h}.spell(s.DockerForm)
	if checksAPort := t.Health != nil && len(t.Health.Command) == 0; !checksAPort {
		c.Healthcheck = withImageCheck(c.Healthcheck, image.Healthcheck)
	}
	h.Links = nil // Docker has only those of the default bridge here, and the others in the endpoints
	return c, h
}

// withImageCheck fills the unset fields of a health check from that of the image. Either may be nil.
func withImageCheck(own, image *container.HealthConfig) *container.HealthConfig {
	if own == nil || image == nil {
		return cmp.Or(own, image)
	}
	h := &container.HealthConfig{
		Test:          own.Test,
		Interval:      cmp.Or(own.Interval, image.Interval),
		Timeout:       cmp.Or(own.Timeout, image.Timeout),
		Retries:       cmp.Or(own.Retries, image.Retries),
		StartPeriod:   cmp.Or(own.StartPeriod, image.StartPeriod),
		StartInterval: cmp.Or(own.StartInterval, image.StartInterval),
	}
	if len(h.Test) == 0 {
		h.Test = image.Test
	}
	return h
}

func hostConfigTo(s model.SandboxSpec) *container.HostConfig {
	t, d, c := s.Task, containerTo(s.Task), value(s.Task.Container)
	log := value(logTo(c))
	h := &container.HostConfig{
		NetworkMode: container.NetworkMode(s.Mode.String()), PortBindings: PortsToDocker(s.Ports),
		AutoRemove: s.AutoRemove, RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyDisabled},
		LogConfig: container.LogConfig{Type: cmp.Or(log.Name, "json-file"), Config: map[string]string{}},
		CapAdd:    d.CapabilityAdd, CapDrop: d.CapabilityDrop, GroupAdd: d.Groups, Mounts: d.Mounts, Init: d.Init,
		DNS: t.DNS.Servers, DNSSearch: t.DNS.Search, DNSOptions: t.DNS.Options, Sysctls: d.Sysctls,
		ExtraHosts: each(t.Hosts, func(e model.HostEntry) string { return e.Name + ":" + e.Addr.String() }),
		IpcMode:    container.IPCModePrivate, OomScoreAdj: t.OOMScoreAdj, ReadonlyRootfs: c.ReadOnly, Runtime: "runc",
		ShmSize: int64(cmp.Or(c.ShmSizeBytes, 64<<20)),
	}
	maps.Copy(h.LogConfig.Config, log.Options)
	limits := t.Resources.Limits
	h.Memory, h.MemorySwap, h.NanoCPUs = int64(limits.MemoryBytes), int64(limits.MemoryBytes), int64(limits.NanoCPUs)
	h.PidsLimit, h.Ulimits = unlessZero(pidsToDocker(limits)), d.Ulimits
	h.Devices = each(c.Devices, func(d model.Device) container.DeviceMapping {
		return container.DeviceMapping{PathOnHost: d.Source, PathInContainer: d.Target, CgroupPermissions: d.Access}
	})
	if on := t.Privileges.NoNewPrivileges; on != nil {
		h.SecurityOpt = []string{strings.TrimSuffix(fmt.Sprint("no-new-privileges=", *on), "=true")}
	}
	hostAccessTo(h, c)
	h.DeviceCgroupRules = s.DeviceRules
	switch {
	case s.Mode == model.ModeShared:
		h.NetworkMode = container.NetworkMode("container:" + s.SharedWith)
	case len(s.Networks) > 0:
		h.NetworkMode = container.NetworkMode(s.Networks[0].Network)
	case s.Mode == model.ModeNetworks:
		h.NetworkMode = "default"
	}
	switch p := &h.RestartPolicy; {
	case s.StartWithDaemon:
		p.Name = container.RestartPolicyAlways
	case t.Restart.Condition == model.RestartAny:
		p.Name = container.RestartPolicyUnlessStopped
	case t.Restart.Condition == model.RestartOnFailure:
		p.Name, p.MaximumRetryCount = container.RestartPolicyOnFailure, int(t.Restart.MaxAttempts)
	}
	return h
}

// PortsToDocker returns the host's side of ports by their targets.
func PortsToDocker(ports []model.PortSpec) network.PortMap {
	out := network.PortMap{}
	for _, p := range ports {
		b := network.PortBinding{HostIP: p.HostIP}
		if p.PublishedTo != 0 {
			b.HostPort = fmt.Sprint(p.Published, "-", p.PublishedTo)
		} else if p.Published != 0 {
			b.HostPort = fmt.Sprint(p.Published)
		}
		target, _ := network.PortFrom(p.Target, network.IPProtocol(p.Protocol.String()))
		out[target] = append(out[target], b)
	}
	return out
}

// EndpointToDocker describes an endpoint with the settings that were asked for it. n is its network, if that is known.
func EndpointToDocker(e model.Endpoint, asked model.NetworkAttachment, n model.Network,
) *network.EndpointSettings {
	d := &network.EndpointSettings{
		NetworkID: string(e.Network), EndpointID: string(e.ID), Aliases: asked.Aliases, DNSNames: e.Aliases,
		GwPriority: asked.GatewayPriority, MacAddress: e.MAC[:],
	}
	for _, p := range e.Addrs {
		if p.Addr().Is4() {
			d.IPAddress, d.IPPrefixLen = p.Addr(), p.Bits()
		} else {
			d.GlobalIPv6Address, d.GlobalIPv6PrefixLen = p.Addr(), p.Bits()
		}
	}
	gateway := func(s model.Subnet) netip.Addr {
		if own := e.Addr(s.Prefix.Addr().Is6()); own.IsValid() && !s.Prefix.Contains(own) {
			return netip.Addr{}
		}
		return s.Gateway
	}
	for _, g := range append(each(n.Subnets, gateway), e.Gateways...) {
		if g.Is4() {
			d.Gateway = g
		} else if g.Is6() {
			d.IPv6Gateway = g
		}
	}
	for _, addr := range asked.Addrs {
		d.IPAMConfig = cmp.Or(d.IPAMConfig, &network.EndpointIPAMConfig{})
		if addr.Is4() {
			d.IPAMConfig.IPv4Address = addr
		} else {
			d.IPAMConfig.IPv6Address = addr
		}
	}
	return d
}
