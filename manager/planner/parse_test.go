package planner

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/manager/allocator"
	"github.com/swarmnet/swarmnet/manager/orchestrator"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// open opens a session of a node whose host has these routes.
func (c *cluster) open(name string, routes ...string) state.Command {
	var report ipam.Routes
	for _, r := range routes {
		report.Add(netip.MustParsePrefix(r))
	}
	index := byte(1)
	if n, ok := c.s.Node(nodeID(name)); ok {
		index = byte(n.Index)
	} else {
		index = c.seq
	}
	return state.OpenSession{Node: nodeID(name), Manager: nodeID(name), NewEpoch: true, Description: model.NodeDescription{
		Hostname: name, OS: "linux", Arch: "amd64", VTEP: netip.AddrFrom4([4]byte{192, 168, 0, index}),
		Routes: report.List(), Controllers: []string{"pids"},
		Containerd: "2", FeatureLevel: c.agentLevel,
		Resources: model.Resources{NanoCPUs: 4e9, MemoryBytes: 8 << 30},
	}}
}

func nodeSpec(spec model.NodeSpec, args map[string][]string) model.NodeSpec {
	for k, vals := range args {
		for _, v := range vals {
			switch k {
			case "role":
				spec.Role, _ = model.ParseRole(v)
			case "availability":
				spec.Availability, _ = model.ParseAvailability(v)
			case "name":
				spec.Name = v
			case "label":
				key, value, _ := strings.Cut(v, ":")
				labels := maps.Clone(spec.Labels)
				if labels == nil {
					labels = map[string]string{}
				}
				labels[key] = value
				spec.Labels = labels
			}
		}
	}
	return spec
}

func networkOf(seq int, name string, args map[string][]string, words []string) model.Network {
	spec := model.NetworkSpec{Name: name, Driver: model.DriverOverlay}
	var wish model.IPAMConfig
	for k, vals := range args {
		for _, v := range vals {
			switch k {
			case "driver":
				spec.Driver = v
			case "vni", "mtu":
				if spec.Options == nil {
					spec.Options = map[string]string{}
				}
				spec.Options[k] = v
			case "subnet":
				wish.Subnet = netip.MustParsePrefix(v)
			case "subnet6":
				spec.IPv6 = true
				spec.IPAM = append(spec.IPAM, model.IPAMConfig{Subnet: netip.MustParsePrefix(v)})
			case "more":
				spec.IPAM = append(spec.IPAM, subnet(v)...)
			case "gateway":
				wish.Gateway = netip.MustParseAddr(v)
			case "range":
				wish.Range = netip.MustParsePrefix(v)
			case "aux":
				if wish.Aux == nil {
					wish.Aux = map[string]netip.Addr{}
				}
				wish.Aux["aux"+strconv.Itoa(len(wish.Aux))] = netip.MustParseAddr(v)
			}
		}
	}
	if wish.Subnet.IsValid() || wish.Gateway.IsValid() || len(spec.IPAM) > 0 {
		spec.IPAM = append([]model.IPAMConfig{wish}, spec.IPAM...)
	}
	spec.IPv6 = spec.IPv6 || slices.Contains(words, "ipv6")
	spec.Internal = slices.Contains(words, "internal")
	spec.Encrypted = slices.Contains(words, "encrypted")
	spec.Multicast = slices.Contains(words, "multicast")
	spec.Ingress = slices.Contains(words, "ingress")
	spec.Attachable = slices.Contains(words, "attachable")
	return model.Network{ID: model.NetworkID(model.DeriveID("network", name, strconv.Itoa(seq))), Spec: spec}
}

func (c *cluster) serviceSpec(spec model.ServiceSpec, args map[string][]string) (model.ServiceSpec, error) {
	var err error
	for _, k := range slices.Sorted(maps.Keys(args)) {
		vals := args[k]
		if len(vals) == 0 {
			continue
		}
		number, _ := strconv.Atoi(vals[0])
		period, _ := time.ParseDuration(vals[0])
		switch k {
		case "mode":
			spec.Mode, err = model.ParseServiceMode(vals[0])
			if spec.Mode == model.External {
				spec.Task.Command = nil
			}
		case "replicas":
			spec.Replicas = uint32(number)
		case "endpoint-mode":
			spec.EndpointMode, err = model.ParseEndpointMode(vals[0])
		case "command":
			spec.Task.Command = vals
		case "network":
			spec.Networks = nil
			for _, v := range vals {
				name, addr, chosen := strings.Cut(v, "@")
				n, r := c.s.FindNetwork(name)
				if r != nil {
					return spec, r
				}
				att := model.NetworkAttachment{Network: n.ID}
				if chosen {
					att.ChosenAddrs = []netip.Addr{netip.MustParseAddr(addr)}
				}
				spec.Networks = append(spec.Networks, att)
			}
		case "network-mode":
			spec.Task.NetworkMode = strings.TrimPrefix(vals[0], "own")
		case "publish":
			spec.Ports = nil
			for _, v := range vals {
				if v != "none" {
					spec.Ports = append(spec.Ports, parsePort(v))
				}
			}
		case "constraint":
			spec.Task.Placement.Constraints = ordered.Map(vals, withID)
		case "spread":
			spec.Task.Placement.Spread = vals
		case "reserve-cpus":
			spec.Task.Resources.Reservations.NanoCPUs = uint64(number) * 1e9
		case "reserve-gib":
			spec.Task.Resources.Reservations.MemoryBytes = uint64(number) << 30
		case "limit-gib":
			spec.Task.Resources.Limits.MemoryBytes = uint64(number) << 30
		case "limit-pids":
			spec.Task.Resources.Limits.Pids = uint64(number)
		case "max-per-node":
			spec.Task.Placement.MaxPerNode = uint32(number)
		case "volume", "bind", "nfs":
			spec.Task.Mounts, spec.Task.Command = nil, nil
			for i, source := range vals {
				m := model.Mount{Type: model.MountVolume, Source: source, Target: fmt.Sprint("/data", i)}
				if k == "nfs" {
					m.Volume = &model.VolumeOptions{Type: "nfs", Device: "server:/" + source}
				}
				m.Source, m.ReadOnly = strings.CutSuffix(source, ":ro")
				if source, target, ok := strings.Cut(m.Source, "@"); ok {
					m.Source, m.Target = source, target
				}
				if strings.HasPrefix(m.Source, "/") {
					m.Type = model.MountBind
				}
				if m.Source == "anonymous" {
					m.Source = spec.AnonymousVolumeName(m.Target)
				}
				spec.Task.Mounts = append(spec.Task.Mounts, m)
			}
			spec.Task.Container = &model.Container{Image: "db"}
		case "exclusive":
			spec.Task.Labels = map[string]string{"swarmnet.exclusive": vals[0]}
		case "image":
			spec.Task.Container, spec.Task.Command = &model.Container{Image: vals[0]}, nil
		case "platform":
			spec.Task.Placement.Platforms = vals
		case "max-concurrent":
			spec.MaxConcurrent = uint32(number)
		case "env":
			spec.Task.Env = []string{"V=" + vals[0]}
		case "members":
			spec.Task.Hostname = vals[0] + "-{{.Task.Slot}}"
		case "rollback-parallelism":
			spec.Rollback.Parallelism = uint32(number)
		case "on-node-loss":
			spec.Task.NodeLoss.Action, err = model.ParseNodeLossAction(vals[0])
		case "fence-after":
			spec.Task.NodeLoss.FenceAfter = period
		case "drain-delay":
			spec.DrainDelay = period
		case "label":
			spec.Labels = map[string]string{}
			for _, label := range vals {
				key, value, _ := strings.Cut(label, ":")
				spec.Labels[key] = withID(value)
			}
		case "keep-addresses":
			spec.KeepAddresses = vals[0] == "yes"
		case "allow-from":
			spec.AllowFrom = vals
		case "allow-to":
			spec.AllowTo = vals
		case "restart":
			spec.Task.Restart.Condition, err = model.ParseRestartCondition(vals[0])
		case "restart-delay":
			spec.Task.Restart.Delay = period
		case "restart-attempts":
			spec.Task.Restart.MaxAttempts = uint32(number)
		case "restart-window":
			spec.Task.Restart.Window = period
		case "secret":
			spec.Task.Secrets = nil
			if s, ok := c.s.SecretByName(model.KindSecret, vals[0]); ok {
				spec.Task.Secrets = []model.SecretRef{{Kind: s.Kind, Name: s.Name, Version: s.Newest().ID, Env: "S"}}
			}
		case "parallelism":
			spec.Update.Parallelism = uint32(number)
		case "delay":
			spec.Update.Delay = period
		case "monitor":
			spec.Update.Monitor = period
		case "order":
			spec.Update.Order, err = model.ParseUpdateOrder(vals[0])
		case "on-failure":
			spec.Update.FailureAction, err = model.ParseFailureAction(vals[0])
		default:
			err = fmt.Errorf("unknown argument %q", k)
		}
		if err != nil {
			return spec, err
		}
	}
	return spec, nil
}

// parsePort parses [PUBLISHED:]TARGET[/PROTOCOL][@host].
func parsePort(v string) model.PortSpec {
	var p model.PortSpec
	v, host := strings.CutSuffix(v, "@host")
	if host {
		p.Mode = model.PublishHost
	}
	v, proto, ok := strings.Cut(v, "/")
	if ok {
		p.Protocol, _ = model.ParseProtocol(proto)
	}
	if published, target, ok := strings.Cut(v, ":"); ok {
		n, _ := strconv.Atoi(published)
		p.Published, v = uint16(n), target
	}
	n, _ := strconv.Atoi(v)
	p.Target = uint16(n)
	return p
}

// show prints a part of the state, or returns nil if verb is unknown.
func (c *cluster) show(verb, name string) []string {
	out := []string{}
	switch verb {
	case "nodes":
		for n := range c.s.Nodes() {
			line := fmt.Sprintf("%d %s", n.Index, n)
			for _, p := range n.Ingress {
				line += " ingress=" + p.String()
			}
			out = append(out, line)
		}
		slices.Sort(out)
	case "room":
		n, _ := c.s.NetworkByName(name)
		out = append([]string{c.s.Room(n).Describe(name)}, c.s.NetworkNotes(n)...)
		if why := allocator.WhyNoGrowth(c.s, n); why != "" {
			out = append(out, why)
		}
		return out
	case "subnets":
		n, _ := c.s.NetworkByName(name)
		for _, sub := range n.Subnets {
			out = append(out, fmt.Sprintf("%s open=%t automatic=%t", sub.Prefix, sub.Open(), n.IsAutomatic(sub)))
		}
	case "networks":
		for n := range c.s.Networks() {
			out = append(out, n.String())
		}
		slices.Sort(out)
	case "services":
		for v := range c.s.Services() {
			line := v.String()
			if v.Update.State != model.UpdateNone {
				line += fmt.Sprintf(" update=%s (%s)", v.Update.State, v.Update.Message)
			}
			if v.Spec.HasPolicy() {
				line += " allow-from=" + strings.Join(v.Spec.AllowFrom, ",")
			}
			if v.Removing {
				line += " (being removed)"
			}
			out = append(out, line)
		}
		slices.Sort(out)
	case "tasks", "history":
		for _, v := range slices.SortedFunc(c.s.Services(), func(a, b model.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }) {
			lines := []string{}
			for t := range c.s.TasksByService(v.ID) {
				if verb == "tasks" && t.Status.State.Terminal() && t.Desired > model.DesireRunning || name != "" && t.ServiceName != name {
					continue
				}
				lines = append(lines, c.task(t))
			}
			if v.Spec.Mode.PerNode() {
				slices.Sort(lines)
			}
			out = append(out, lines...)
		}
	case "status":
		v, _ := c.s.FindService(name)
		st := orchestrator.Status(v, slices.Collect(c.s.TasksByService(v.ID)), slices.Collect(c.s.Nodes()))
		out = append(out, fmt.Sprintf("converged=%t running=%d completed=%d of %d", st.Converged, st.Running,
			st.Completed, st.Desired))
		for _, p := range st.Problems {
			out = append(out, p.Reason)
		}
	case "held":
		v, _ := c.s.FindService(name)
		for _, p := range orchestrator.StatusIn(c.s, v).Problems {
			if p.Cause.Code == model.CauseAwaitsMember {
				out = append(out, p.Reason)
			}
		}
	case "drain-notes":
		out = append(out, orchestrator.DrainNotes(c.s, nodeID(name), c.now)...)
	case "waiting":
		out = append(out, orchestrator.Waiting(c.s)...)
	case "notes":
		for t := range c.s.Tasks() {
			if t.Note != "" {
				out = append(out, fmt.Sprintf("%s.%d %s: %s", t.ServiceName, t.Slot, t.Status.State, t.Note))
			}
		}
	case "reasons":
		v, _ := c.s.FindService(name)
		for t := range c.s.TasksByService(v.ID) {
			if t.StopReason != "" {
				out = append(out, t.SlotName()+": "+t.StopReason)
			}
		}
	case "preview":
		n, _ := c.s.FindNode(name)
		for _, t := range PreviewDrain(c.s, n, c.now) {
			out = append(out, c.task(t))
		}
	case "sandboxes":
		out = c.sandboxes()
	case "addresses":
		n, _ := c.s.NetworkByName(name)
		for a, h := range c.s.Addresses(n.ID) {
			line := fmt.Sprintf("%s %s %s", a, h.Why, h.Name)
			if t, ok := c.s.Task(model.TaskID(h.ID)); ok && !t.Standalone() {
				line = fmt.Sprintf("%s %s %s.%d", a, h.Why, t.ServiceName, t.Slot)
			}
			out = append(out, line)
		}
	default:
		return nil
	}
	if len(out) == 0 {
		return []string{"none"}
	}
	return out
}

func (c *cluster) task(t model.Task) string {
	node := "-"
	if n, ok := c.s.Node(t.Node); ok {
		node = n.Name()
	}
	line := fmt.Sprintf("%s.%d %s %s", t.ServiceName, t.Slot, node, t.Status.State)
	if t.Desired != model.DesireRunning {
		line += " desired=" + t.Desired.String()
	}
	if c.s.Lost(t) {
		line += " lost"
	}
	for _, e := range t.Spec.Env {
		line += " " + e
	}
	if t.Spec.Container == nil && !slices.Equal(t.Spec.Command, []string{"sleep"}) {
		line += " command=" + strings.Join(t.Spec.Command, " ")
	}
	var eps []string
	for e := range c.s.EndpointsByTask(t.ID) {
		n, _ := c.s.Network(e.Network)
		s := " " + n.Spec.Name + "="
		for i, a := range e.Addrs {
			if i > 0 {
				s += ","
			}
			s += a.Addr().String()
		}
		if e.DefaultRoute {
			s += "*"
		}
		eps = append(eps, s)
	}
	slices.Sort(eps)
	line += strings.Join(eps, "")
	if t.Status.Message != "" && !t.Status.State.Terminal() {
		line += " (" + t.Status.Message + ")"
	}
	return line
}

// setInternal returns the command that the API proposes to close or to open a network.
func (c *cluster) setInternal(n model.Network, internal bool) state.Command {
	cmd := state.UpdateNetwork{ID: n.ID, Version: n.Meta.Updated, Spec: n.Spec}
	cmd.Spec.Internal = internal
	for _, sub := range n.Subnets {
		if !internal && !sub.Gateway.IsValid() {
			cmd.Gateways = append(cmd.Gateways, c.s.SpareGateway(n, sub))
		}
	}
	return cmd
}

// withID replaces N1 by the id of node n1.
func withID(text string) string { return strings.ReplaceAll(text, "N1", string(nodeID("n1"))) }
