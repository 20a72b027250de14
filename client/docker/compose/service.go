package compose

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

func (b *builder) service(key string, n *node) Service {
	s, deploy, before := Service{Place: n.Place, node: n}, n.get("deploy"), b.faults
	s.Build = b.build(n)
	s.SkipsBuild = b.skipsBuild[key]
	d := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: b.serviceName(key), Labels: b.labels(deploy.get("labels"))},
		TaskTemplate: swarm.TaskSpec{
			ContainerSpec: b.container(key, n), Resources: b.resources(n), RestartPolicy: b.restartPolicy(n),
			Placement: b.placement(n), Networks: b.attachments(key, n),
		},
		Mode:           b.mode(n),
		UpdateConfig:   b.rollout(deploy.get("update_config")),
		RollbackConfig: b.rollout(deploy.get("rollback_config")),
		EndpointSpec:   &swarm.EndpointSpec{},
	}
	d.EndpointSpec.Mode = swarm.ResolutionMode(strings.ToLower(deploy.get("endpoint_mode").str()))
	d.Labels[LabelImage] = b.image(key, n)
	if log := n.get("logging"); log != nil {
		d.TaskTemplate.LogDriver = &swarm.Driver{Name: log.get("driver").str(), Options: log.get("options").pairs()}
	}
	ports := b.ports(n)
	for _, p := range ports {
		d.EndpointSpec.Ports = append(d.EndpointSpec.Ports, p.PortConfig)
	}
	s.Docker = d
	if b.faults == before {
		b.translate(&s, ports)
	}
	return s
}

func (b *builder) container(key string, n *node) *swarm.ContainerSpec {
	c := &swarm.ContainerSpec{
		Image: b.image(key, n), Command: n.get("entrypoint").strs(), Args: n.get("command").strs(),
		Hostname: n.get("hostname").str(), Dir: n.get("working_dir").str(), User: n.get("user").str(),
		Labels: b.labels(n.get("labels")), Sysctls: b.sysctls(n), Groups: n.get("group_add").strs(),
		StopSignal: n.get("stop_signal").str(), StopGracePeriod: b.duration(n.get("stop_grace_period")),
		TTY: b.truth(n.get("tty")), OpenStdin: b.truth(n.get("stdin_open")), ReadOnly: b.truth(n.get("read_only")),
		Isolation: container.Isolation(n.get("isolation").str()), OomScoreAdj: b.integer(n.get("oom_score_adj")),
		Privileges: &swarm.Privileges{}, Healthcheck: b.health(n.get("healthcheck")), DNSConfig: b.dns(n),
		Hosts: b.hosts(n.get("extra_hosts")), Mounts: b.mounts(n.get("volumes")), Ulimits: b.ulimits(n.get("ulimits")),
	}
	if c.Image == "" {
		b.refuse(n.Place, "image is missing: name one, or pass --build for a service with the key build")
	}
	if e := n.get("entrypoint"); e != nil && len(e.items) == 0 {
		c.Command = []string{""} // this removes the image's entrypoint
	}
	if init := n.get("init"); init != nil {
		c.Init = new(b.truth(init))
	}
	for _, name := range n.get("environment").names() {
		if v := n.get("environment", name); v.kind == scalar {
			name += "=" + v.text
		}
		c.Env = append(c.Env, name)
	}
	slices.Sort(c.Env)
	c.CapabilityAdd = b.capabilities(n.get("cap_add"))
	c.CapabilityDrop = slices.DeleteFunc(b.capabilities(n.get("cap_drop")),
		func(name string) bool { return slices.Contains(c.CapabilityAdd, name) })
	for _, f := range b.files(model.KindSecret, n) {
		c.Secrets = append(c.Secrets, &f)
	}
	for _, f := range b.files(model.KindConfig, n) {
		file := swarm.ConfigReferenceFileTarget(*f.File)
		c.Configs = append(c.Configs, &swarm.ConfigReference{ConfigName: f.SecretName, File: &file})
	}
	return c
}

func (b *builder) capabilities(n *node) (names []string) {
	for _, item := range n.all() {
		if name, err := parse.Capability(item.text); b.accept(item.Place, err) {
			names = append(names, name)
		}
	}
	if slices.Contains(names, model.AllCapabilities) {
		return []string{model.AllCapabilities}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (b *builder) health(n *node) *container.HealthConfig {
	switch {
	case n == nil:
		return nil
	case b.truth(n.get("disable")):
		return &container.HealthConfig{Test: []string{"NONE"}}
	}
	return &container.HealthConfig{
		Test: n.get("test").strs(), Retries: int(orZero(b.count(n.get("retries")))),
		Interval: orZero(b.duration(n.get("interval"))), Timeout: orZero(b.duration(n.get("timeout"))),
		StartPeriod:   orZero(b.duration(n.get("start_period"))),
		StartInterval: orZero(b.duration(n.get("start_interval"))),
	}
}

func (b *builder) dns(n *node) *swarm.DNSConfig {
	c := &swarm.DNSConfig{Search: n.get("dns_search").strs(), Options: n.get("dns_opt").strs()}
	for _, server := range n.get("dns").all() {
		c.Nameservers = append(c.Nameservers, b.addr(server))
	}
	if len(c.Nameservers)+len(c.Search)+len(c.Options) == 0 {
		return nil
	}
	return c
}

func (b *builder) addr(n *node) netip.Addr {
	a, err := netip.ParseAddr(strings.Trim(n.str(), "[]"))
	b.want(n, err == nil || n.str() == "", "an IP address")
	return a
}

func (b *builder) hosts(n *node) (lines []string) {
	for _, item := range n.all() {
		name, addr, ok := strings.Cut(item.text, "=")
		if !ok {
			name, addr, ok = strings.Cut(item.text, ":")
		}
		b.want(item, ok, "NAME:ADDRESS")
		lines = append(lines, strings.Trim(addr, "[]")+" "+name)
	}
	return lines
}

func (b *builder) ulimits(n *node) (out []*container.Ulimit) {
	for _, name := range n.names() {
		u := n.get(name)
		b.need(u, "soft")
		b.need(u, "hard")
		out = append(out, &container.Ulimit{Name: name, Soft: b.integer(u.get("soft")), Hard: b.integer(u.get("hard"))})
	}
	return out
}

// port is a published port with the address that Docker cannot say.
type port struct {
	swarm.PortConfig
	addr      netip.Addr
	prefixLen uint32 // of a private port
}

func (b *builder) ports(service *node) (out []port) {
	for _, n := range service.get("ports").all() {
		n = b.withHostBinding(service, n)
		p := port{PortConfig: swarm.PortConfig{
			Name: n.get("name").str(), Protocol: network.IPProtocol(n.get("protocol").str()),
			PublishMode: swarm.PortConfigPublishMode(b.oneOf(n.get("mode"), "ingress", "host")),
		}}
		b.oneOf(n.get("protocol"), "tcp", "udp", "sctp")
		if strings.Contains(n.get("host_ip").str(), "/") {
			b.publishInRange(&p, n)
		} else {
			b.publishAtAddr(&p, n)
		}
		target := b.need(n, "target")
		if target == "" {
			continue
		}
		pairs, _ := b.portRange(n.Place, n.get("published").str()+":"+target)
		for _, pair := range pairs {
			p.PublishedPort, p.TargetPort = uint32(pair.Published), uint32(pair.Target)
			out = append(out, p)
		}
	}
	slices.SortStableFunc(out, func(a, b port) int { return a.Compare(b.PortConfig) })
	return out
}

// publishAtAddr gives a port the address of the key host_ip, if it has one, and the mode that follows from it.
func (b *builder) publishAtAddr(p *port, n *node) {
	addr := b.addr(n.get("host_ip"))
	p.addr = addr
	if !addr.IsValid() || addr.IsUnspecified() { // all addresses, of both IP families or of one
		return
	}
	onMesh := p.PublishMode == swarm.PortConfigPublishModeIngress
	switch {
	case p.PublishMode == swarm.PortConfigPublishModeHost:
	case addr.IsGlobalUnicast() && b.floats != nil && b.floats(addr):
		p.PublishMode = swarm.PortConfigPublishModeIngress
	case onMesh && addr.IsGlobalUnicast() && b.floats == nil: // only a cluster knows whether it floats
	case onMesh:
		b.makePrivate(p, n.Place, netip.PrefixFrom(addr, addr.BitLen()))
	default:
		p.PublishMode = swarm.PortConfigPublishModeHost
		b.decide(n.Place, "published at %s in host mode, so only on nodes with a task; Docker opens it to all", addr)
	}
}

// publishInRange gives a port the range of the key host_ip.
func (b *builder) publishInRange(p *port, n *node) {
	addrs, err := netip.ParsePrefix(n.get("host_ip").str())
	switch {
	case err != nil:
		b.want(n.get("host_ip"), false, "an IP address, or a range such as 100.64.0.0/10")
	case p.PublishMode != swarm.PortConfigPublishModeIngress:
		b.refuse(n.Place, "the range %s needs the routing mesh: write mode ingress", addrs)
	default:
		b.makePrivate(p, n.Place, addrs)
	}
}

func (b *builder) makePrivate(p *port, at Place, addrs netip.Prefix) {
	b.accept(at, model.ValidatePrivateRange(addrs))
	p.addr, p.prefixLen = addrs.Addr(), uint32(addrs.Bits())
}

func (b *builder) mode(service *node) (m swarm.ServiceMode) {
	n := cmp.Or(service.get("deploy", "replicas"), service.get("scale"))
	mode := b.oneOf(service.get("deploy", "mode"), "replicated", "global", "replicated-job", "global-job")
	if n != nil && strings.HasPrefix(mode, "global") {
		b.refuse(n.Place, "mode %s runs one task on every node: leave the number out", mode)
	}
	if b.becomesJob(service) {
		mode = cmp.Or(mode, "replicated") + "-job"
	}
	switch replicas := b.count(n); mode {
	case "global":
		m.Global = &swarm.GlobalService{}
	case "global-job":
		m.GlobalJob = &swarm.GlobalJob{}
	case "replicated-job":
		m.ReplicatedJob = &swarm.ReplicatedJob{MaxConcurrent: replicas, TotalCompletions: replicas}
	default:
		m.Replicated = &swarm.ReplicatedService{Replicas: replicas}
	}
	return m
}

func (b *builder) rollout(n *node) *swarm.UpdateConfig {
	if n == nil {
		return nil
	}
	ratio, err := strconv.ParseFloat(cmp.Or(n.get("max_failure_ratio").str(), "0"), 32)
	b.want(n.get("max_failure_ratio"), err == nil && ratio >= 0 && ratio <= 1, "a number from 0 to 1")
	return &swarm.UpdateConfig{
		Parallelism: *cmp.Or(b.count(n.get("parallelism")), new(uint64(1))), MaxFailureRatio: float32(ratio),
		Delay: orZero(b.duration(n.get("delay"))), Monitor: orZero(b.duration(n.get("monitor"))),
		FailureAction: swarm.FailureAction(b.oneOf(n.get("failure_action"), "pause", "continue", "rollback")),
		Order:         swarm.UpdateOrder(b.oneOf(n.get("order"), "stop-first", "start-first")),
	}
}

// restartCondition also takes the words of the key restart that Compose accepts here.
func (b *builder) restartCondition(n *node) swarm.RestartPolicyCondition {
	if n.str() == "always" || n.str() == "unless-stopped" {
		return swarm.RestartPolicyConditionAny
	}
	return swarm.RestartPolicyCondition(b.oneOf(n, "any", "on-failure", "none"))
}

func (b *builder) restartPolicy(service *node) *swarm.RestartPolicy {
	if n := service.get("deploy", "restart_policy"); n != nil {
		return &swarm.RestartPolicy{
			Condition: b.restartCondition(n.get("condition")),
			Delay:     b.duration(n.get("delay")), Window: b.duration(n.get("window")),
			MaxAttempts: b.count(n.get("max_attempts")),
		}
	}
	n := service.get("restart")
	if b.becomesJob(service) && cmp.Or(n.str(), "no") == "no" {
		return &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	}
	if n.str() == "" {
		return nil
	}
	p, _, err := parse.Restart(strings.TrimSuffix(n.text, ":0"))
	b.want(n, err == nil, "one of no, always, on-failure[:N], unless-stopped")
	out := &swarm.RestartPolicy{Condition: swarm.RestartPolicyCondition(p.Condition.String())}
	if p.MaxAttempts > 0 {
		out.MaxAttempts = new(uint64(p.MaxAttempts))
	}
	return out
}

func (b *builder) resources(service *node) *swarm.ResourceRequirements {
	out, n := &swarm.ResourceRequirements{}, service.get("deploy", "resources")
	limit := swarm.Limit{
		NanoCPUs:    b.cpus(cmp.Or(n.get("limits", "cpus"), service.get("cpus"))),
		MemoryBytes: b.size(cmp.Or(n.get("limits", "memory"), service.get("mem_limit"))),
		Pids:        b.integer(cmp.Or(n.get("limits", "pids"), service.get("pids_limit"))),
	}
	if n.get("limits") != nil || limit != (swarm.Limit{}) {
		out.Limits = &limit
	}
	memory := cmp.Or(n.get("reservations", "memory"), service.get("mem_reservation"))
	if n.get("reservations") != nil || memory != nil {
		cpus := n.get("reservations", "cpus")
		out.Reservations = &swarm.Resources{NanoCPUs: b.cpus(cpus), MemoryBytes: b.size(memory)}
	}
	return out
}

func (b *builder) placement(service *node) *swarm.Placement {
	n := service.get("deploy", "placement")
	p := &swarm.Placement{
		Constraints: n.get("constraints").strs(), MaxReplicas: orZero(b.count(n.get("max_replicas_per_node"))),
	}
	for _, item := range n.get("preferences").all() {
		spread := &swarm.SpreadOver{SpreadDescriptor: b.need(item, "spread")}
		p.Preferences = append(p.Preferences, swarm.PlacementPreference{Spread: spread})
	}
	if platform := service.get("platform"); platform.str() != "" {
		system, rest, ok := strings.Cut(platform.text, "/")
		arch, _, _ := strings.Cut(rest, "/")
		b.want(platform, ok, "a platform such as linux/arm64")
		p.Constraints = append(p.Constraints, "node.platform.os=="+system, "node.platform.arch=="+arch)
	}
	return p
}
