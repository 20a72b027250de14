package local

import (
	"cmp"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// AdoptRequest asks for one endpoint in another program's network namespace.
type AdoptRequest struct {
	Owner, Key string
	// Spec has one network. Its name, hostname, labels and name servers apply to the whole sandbox, if they are set.
	Spec  model.SandboxSpec
	Netns string
	// Interface is the name in the namespace. If it is empty, any free name serves.
	Interface string
	// These are described at model.Claim and model.Adoption.
	PortsHeld, Moving, Resolver bool
}

// Validate checks the request without knowledge of other objects.
func (r AdoptRequest) Validate() error {
	const maxInterface = 15 // IFNAMSIZ - 1
	spec, t := r.Spec, r.Spec.Task
	possible := model.SandboxSpec{Name: spec.Name, Networks: spec.Networks, Ports: spec.Ports}
	possible.Task = model.TaskSpec{Hostname: t.Hostname, Labels: t.Labels, DNS: t.DNS}
	if t.Restart.Condition == model.RestartNone {
		possible.Task.Restart.Condition = model.RestartNone
	}
	odd := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune("/:%", c) }
	switch {
	case r.Owner == "" || r.Key == "":
		return refuse(Invalid, "an adoption needs an owner and a key, by which it is released")
	case !path.IsAbs(r.Netns):
		return refuse(Invalid, "network namespace %q: expected an absolute path", r.Netns)
	case len(spec.Networks) != 1:
		return refuse(Invalid, "an adoption names one network: repeat it with another key for each additional one")
	case len(r.Interface) > maxInterface, strings.ContainsFunc(r.Interface, odd),
		slices.Contains([]string{".", "..", "all", "default"}, r.Interface):
		return refuse(Invalid, "%q cannot be the name of an interface: choose one like eth0", r.Interface)
	case !reflect.DeepEqual(spec, possible):
		return refuse(Invalid, "an adopted container has no process and no restart policy: "+
			"give only name, hostname, labels, name servers, network and ports")
	}
	if err := limits.Sandbox(spec).Check(); err != nil {
		return invalid(err)
	}
	spec.Task.Command = []string{"none"} // the other rules are those of every sandbox
	return invalid(spec.Validate())
}

// Claimed returns the sandbox with a claim, and the request that would leave the claim as it is.
func (s State) Claimed(owner, key string) (Sandbox, AdoptRequest, bool) {
	for _, sb := range s.Sandboxes {
		if sb.Adoption == nil || sb.Removing {
			continue
		}
		for _, c := range sb.Adoption.Claims {
			if c.Owner != owner || c.Key != key {
				continue
			}
			att := model.NetworkAttachment{Network: c.Network}
			if i := sb.attachmentIndex(c.Network); i >= 0 { // not after the node has left its cluster
				att = sb.Spec.Networks[i]
			}
			return sb, AdoptRequest{
				Owner: owner, Key: key, Netns: sb.Adoption.Netns, Interface: sb.Interfaces[c.Network],
				Spec:      model.SandboxSpec{Networks: []model.NetworkAttachment{att}, Ports: c.Ports},
				PortsHeld: c.PortsHeld, Moving: c.Moving, Resolver: sb.Adoption.Resolver,
			}, true
		}
	}
	return Sandbox{}, AdoptRequest{}, false
}

func (sb Sandbox) attachmentIndex(n model.NetworkID) int {
	return slices.IndexFunc(sb.Spec.Networks, func(a model.NetworkAttachment) bool { return a.Network == n })
}

// Named completes the names in a request for the sandbox id, which need not exist. Engines do not know the names of
// each other's containers. So a name that another sandbox has becomes an alias.
func (s State) Named(id model.TaskID, r AdoptRequest) AdoptRequest {
	was, att := s.Sandboxes[id].Spec, r.Spec.Networks[0]
	if name := r.Spec.Name; name != was.Name && s.nameFree(id, name) != nil {
		r.Spec.Name = ""
		if !slices.Contains(att.Aliases, name) {
			att.Aliases = append(slices.Clip(att.Aliases), name)
		}
	}
	if n, err := s.Network(string(att.Network)); err == nil && !n.HasNames() {
		att.Aliases = nil // engines add aliases unasked
	}
	r.Spec.Name = cmp.Or(r.Spec.Name, was.Name, model.ShortID(id))
	r.Spec.Task.Hostname = cmp.Or(r.Spec.Task.Hostname, was.Task.Hostname)
	r.Spec.Networks = []model.NetworkAttachment{att}
	return r
}

// Adopt adds a claim to the sandbox id or changes it. The first claim creates the sandbox. r is a result of Named.
func (s State) Adopt(id model.TaskID, r AdoptRequest, env Env) (State, error) {
	att := r.Spec.Networks[0]
	n, err := s.attachable(string(att.Network), env)
	if err != nil {
		return s, err
	}
	if d := driver.Of(n); d.Stack || d.Direct {
		return s, refuse(Invalid, "network %s has the driver %s: containers of other engines join overlay and bridge "+
			"networks", n.Spec.Name, n.Spec.Driver)
	}
	att.Network = n.ID
	sb, exists := s.Sandboxes[id]
	if !exists {
		sb = newAdopted(id, r, env)
	}
	if err := s.mayClaim(sb, r, n); err != nil {
		return s, err
	}
	sb = sb.described(r.Spec).withClaim(n.ID, &model.Claim{
		Owner: r.Owner, Key: r.Key, Network: n.ID, Ports: r.Spec.Ports, PortsHeld: r.PortsHeld, Moving: r.Moving,
	})
	sb.Meta.UpdatedAt = env.Now
	if sb, err = s.withClaimedPorts(sb, env); err != nil {
		return s, err
	}
	if i := sb.attachmentIndex(n.ID); i >= 0 {
		return s.withSandbox(sb.withAliases(i, att.Aliases)), nil
	}
	sb.Spec.Networks = append(slices.Clip(sb.Spec.Networks), att)
	next, err := s.withSandbox(sb).attach(id, att, env)
	if err != nil {
		return s, err
	}
	next.Sandboxes[id].Interfaces[n.ID] = r.Interface // attach has made this map
	return next, nil
}

func newAdopted(id model.TaskID, r AdoptRequest, env Env) Sandbox {
	sb := Sandbox{Run: 1, StopGrace: -1, Unmounted: true}
	sb.ID, sb.Meta.CreatedAt, sb.Wanted = id, env.Now, true
	sb.Spec.AutoRemove, sb.Spec.Task.Restart.Condition = true, model.RestartNone
	sb.Status = model.TaskStatus{State: model.TaskAssigned, At: env.Now}
	sb.Adoption = &model.Adoption{Netns: r.Netns, Resolver: r.Resolver}
	return sb
}

// mayClaim returns an error if a request conflicts with the sandbox or with an earlier request of the same key.
func (s State) mayClaim(sb Sandbox, r AdoptRequest, n model.Network) error {
	_, was, repeated := s.Claimed(r.Owner, r.Key)
	switch other := sb.Adoption.On(n.ID); {
	case sb.Removing:
		return refuse(Refused, "container %s is being removed", sb.Spec.Name)
	case repeated && (was.Spec.Networks[0].Network != n.ID || was.Interface != r.Interface ||
		!reflect.DeepEqual(was.Spec.Networks[0].EndpointSettings, r.Spec.Networks[0].EndpointSettings)):
		return refuse(Exists, "key %q has another network, interface or address already: release it first", r.Key)
	case !repeated && other.Owner != "":
		return refuse(Exists, "container %s is on network %s already, for %q", sb.Spec.Name, n.Spec.Name, other.Owner)
	case r.Spec.Name != sb.Spec.Name:
		return s.nameFree(sb.ID, r.Spec.Name)
	}
	return nil
}

// described returns the sandbox with those settings of a request that apply to all of its endpoints.
func (sb Sandbox) described(spec model.SandboxSpec) Sandbox {
	sb.Spec.Name, sb.Spec.Task.Hostname = spec.Name, spec.Task.Hostname
	if len(spec.Task.Labels) > 0 {
		labels := map[string]string{}
		maps.Copy(labels, sb.Spec.Task.Labels)
		maps.Copy(labels, spec.Task.Labels)
		sb.Spec.Task.Labels = labels
	}
	if sb.Unmounted { // the resolver reads them once
		sb.Spec.Task.DNS = spec.Task.DNS
	}
	return sb
}

// withClaim replaces the claim on a network, or removes it if c is nil.
func (sb Sandbox) withClaim(n model.NetworkID, c *model.Claim) Sandbox {
	a := *sb.Adoption
	a.Claims = slices.DeleteFunc(slices.Clone(a.Claims), func(c model.Claim) bool { return c.Network == n })
	if c != nil {
		a.Claims = append(a.Claims, *c)
	}
	slices.SortFunc(a.Claims, func(a, b model.Claim) int { return cmp.Compare(a.Network, b.Network) })
	sb.Adoption = &a
	return sb
}

func (sb Sandbox) withAliases(attachment int, aliases []string) Sandbox {
	sb.Spec.Networks, sb.Endpoints = slices.Clone(sb.Spec.Networks), slices.Clone(sb.Endpoints)
	sb.Spec.Networks[attachment].Aliases = aliases
	for i, ep := range sb.Endpoints {
		if ep.Network == sb.Spec.Networks[attachment].Network {
			sb.Endpoints[i].Aliases = aliases
		}
	}
	return sb
}

// withClaimedPorts publishes the ports of all claims, each once, because CNI repeats them for every network. Ports that
// are published already keep their numbers.
func (s State) withClaimedPorts(sb Sandbox, env Env) (_ Sandbox, err error) {
	var wanted []model.PortSpec
	for _, c := range sb.Adoption.Claims {
		for _, p := range c.Ports {
			if !slices.Contains(wanted, p) {
				wanted = append(wanted, p)
			}
		}
	}
	pinned, had := sb, sb.Ports
	pinned.Spec.Ports = slices.Clone(wanted)
	for i, p := range wanted {
		if j := slices.Index(sb.Spec.Ports, p); j >= 0 && j < len(had) {
			pinned.Spec.Ports[i] = had[j]
		}
	}
	busy := env.Busy
	env.Busy = func(p model.PortSpec) string {
		if busy == nil || slices.ContainsFunc(had, p.Clashes) {
			return ""
		}
		return busy(p)
	}
	sb.Spec.Ports = wanted
	sb.Ports, err = s.ports(pinned, env)
	return sb, err
}

// Mounted records that the namespace of an adopted sandbox is mounted under the sandbox's name.
func (s State) Mounted(id model.TaskID) State {
	sb, ok := s.Sandboxes[id]
	if !ok || !sb.Unmounted {
		return s
	}
	sb.Unmounted = false
	return s.withSandbox(sb)
}

// Release removes a claim with its endpoint and ports. With the last claim, the removal of the sandbox starts.
func (s State) Release(owner, key string, env Env) (State, error) {
	sb, r, ok := s.Claimed(owner, key)
	if !ok {
		return s, nil
	}
	if len(sb.Adoption.Claims) == 1 {
		sb.Removing, sb.Wanted = true, false
		return s.withSandbox(sb), nil
	}
	n := r.Spec.Networks[0].Network
	sb, err := s.withClaimedPorts(sb.withClaim(n, nil), env)
	if err != nil {
		return s, err
	}
	sb.Meta.UpdatedAt = env.Now
	if !isOn(sb, n) {
		return s.withSandbox(sb), nil
	}
	s, _, err = s.disconnect(sb, model.Network{ID: n}, env)
	return s, err
}
