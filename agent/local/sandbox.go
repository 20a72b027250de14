package local

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// CreateSandbox creates a sandbox with an endpoint on each of its networks, without starting it. References to
// networks and to a shared sandbox are resolved.
func (s State) CreateSandbox(id model.TaskID, spec model.SandboxSpec, env Env) (State, Sandbox, error) {
	follows, err := s.joinTask(&spec, env)
	if follows != "" {
		err = invalid(cmp.Or(spec.Validate(), spec.Task.ValidateImage(), spec.Task.ValidateResolver()))
	} else if err == nil {
		spec, err = s.resolve(spec, env)
	}
	if err != nil {
		return s, Sandbox{}, err
	}
	if spec.Name == "" {
		spec.Name = s.ChooseName(id)
	}
	if err := s.nameFree("", spec.Name); err != nil {
		return s, Sandbox{}, err
	}
	sb := Sandbox{Sandbox: model.Sandbox{ID: id, Meta: model.Meta{CreatedAt: env.Now, UpdatedAt: env.Now}, Spec: spec}, StopGrace: -1}
	sb.Follows = follows
	s = s.withSandbox(sb)
	for _, att := range spec.Networks {
		if s, err = s.attach(id, att, env); err != nil {
			return s, Sandbox{}, err
		}
	}
	return s, s.Sandboxes[id], nil
}

// nameFree returns an error if a sandbox other than id has the name, in any case, because DNS ignores case.
func (s State) nameFree(id model.TaskID, name string) error {
	for _, other := range s.Sandboxes {
		if taken := other.Spec.Name; other.ID != id && strings.EqualFold(taken, name) {
			return refuse(Exists, "container name %s is taken by %s: choose another, or remove that with `swarmnet rm %s`", spelled(name, taken), model.ShortID(other.ID), taken)
		}
	}
	return nil
}

// Rename renames a sandbox. Other sandboxes resolve the new name at once.
func (s State) Rename(ref, name string, env Env) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil {
		return s, sb, err
	}
	if name == "" {
		return s, sb, refuse(Invalid, "container %s needs another name: none was given", sb.Spec.Name)
	}
	if name == sb.Spec.Name {
		return s, sb, refuse(Exists, "container %s has that name already", name)
	}
	if err := s.nameFree(sb.ID, name); err != nil {
		return s, sb, err
	}
	sb.Spec.Name, sb.Meta.UpdatedAt = name, env.Now
	if err := sb.Spec.Validate(); err != nil {
		return s, sb, invalid(err)
	}
	return s.withSandbox(sb), sb, nil
}

// resolve replaces references by ids, converts the networks host and none to modes, and checks the spec.
func (s State) resolve(spec model.SandboxSpec, env Env) (model.SandboxSpec, error) {
	spec.Networks = slices.Clone(spec.Networks)
	if spec.Mode == model.ModeNetworks && len(spec.Networks) == 0 {
		spec.Networks = []model.NetworkAttachment{{Network: model.PredefinedNetworkID(model.DriverBridge)}}
	}
	for i, att := range spec.Networks {
		n, err := s.attachable(string(att.Network), env)
		if err != nil {
			return spec, err
		}
		if driver.Of(n).Stack {
			if len(spec.Networks) > 1 || spec.Mode != model.ModeNetworks {
				return spec, refuse(Invalid, "network %s cannot be combined with another: it is all or nothing", n.Spec.Name)
			}
			spec.Networks = nil
			spec.Mode = model.ModeHost
			if n.Spec.Driver == model.DriverNone {
				spec.Mode = model.ModeNone
			}
			break
		}
		spec.Networks[i].Network = n.ID
	}
	if spec.Mode == model.ModeShared && spec.SharedWith != "" {
		owner, err := s.Sandbox(string(spec.SharedWith))
		if err != nil {
			return spec, err
		}
		switch owner.Spec.Mode {
		case model.ModeShared:
			return spec, refuse(Invalid, "container %s shares another's network stack itself: name the one that has it", owner.Spec.Name)
		case model.ModeHost:
			return spec, refuse(Invalid, "container %s is on the host's network stack: use `--network host`", owner.Spec.Name)
		}
		spec.SharedWith = owner.ID
	}
	return spec, invalid(cmp.Or(spec.Validate(), spec.Task.ValidateImage(), spec.Task.ValidateResolver()))
}

// attachable returns a network that a sandbox may join: one of this node, or an attachable one of the cluster.
func (s State) attachable(ref string, env Env) (model.Network, error) {
	n, err := s.Network(ref)
	if err == nil {
		return n.Network, nil
	}
	for _, n := range env.Cluster {
		if string(n.ID) != ref && n.Spec.Name != ref {
			continue
		}
		if !n.Spec.Attachable {
			return n, refuse(Refused, "network %s is not attachable: run a service on it, or run `swarmnet network update --attachable %[1]s`", n.Spec.Name)
		}
		return n, nil
	}
	return model.Network{}, err
}

// RemoveSandbox starts the removal of a sandbox. Gone completes it.
func (s State) RemoveSandbox(ref string, force bool) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil {
		return s, sb, err
	}
	if sb.Active() && !force && !sb.Removing {
		return s, sb, refuse(Refused, "container %s runs: stop it first with `swarmnet stop %s`, or use --force", sb.Spec.Name, sb.Spec.Name)
	}
	if sharers := s.sharers(sb.ID); len(sharers) > 0 && !force {
		return s, sb, refuse(Refused, "the network stack of container %s is used by %s: stop them first, or use --force", sb.Spec.Name, strings.Join(sharers, ", "))
	}
	sb.Removing, sb.Wanted = true, false
	return s.withSandbox(sb), sb, nil
}

// RemoveWithVolumes is like RemoveSandbox, and marks the sandbox's anonymous volumes for deletion.
func (s State) RemoveWithVolumes(ref string, force bool) (State, Sandbox, error) {
	s, sb, err := s.RemoveSandbox(ref, force)
	if err != nil {
		return s, sb, err
	}
	sb.RemoveVolumes = true
	return s.withSandbox(sb), sb, nil
}

// WithMounts replaces the mounts of a sandbox, if it exists. A running process keeps those that it has.
func (s State) WithMounts(id model.TaskID, mounts []model.Mount) State {
	sb, ok := s.Sandboxes[id]
	if !ok {
		return s
	}
	sb.Spec.Task.Mounts = mounts
	return s.withSandbox(sb)
}

// sharers returns the names of the active sandboxes that use another sandbox's stack.
func (s State) sharers(owner model.TaskID) []string {
	var out []string
	for _, sb := range s.Sandboxes {
		if sb.Spec.Mode == model.ModeShared && sb.Spec.SharedWith == owner && sb.Active() && !sb.Removing {
			out = append(out, sb.Spec.Name)
		}
	}
	slices.Sort(out)
	return out
}

// Gone removes a sandbox after everything of it has been removed from the host, and frees its addresses.
func (s State) Gone(id model.TaskID) State {
	sb, ok := s.Sandboxes[id]
	if !ok || !sb.Removing {
		return s
	}
	for _, ep := range sb.Endpoints {
		s = s.free(ep)
	}
	s.Sandboxes = maps.Clone(s.Sandboxes)
	delete(s.Sandboxes, id)
	s.sandboxes = append(slices.Clip(s.sandboxes), id)
	return s
}
