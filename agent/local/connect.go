package local

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Connect adds an endpoint on another network to a sandbox.
func (s State) Connect(ref string, att model.NetworkAttachment, env Env) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil {
		return s, sb, err
	}
	n, err := s.attachable(string(att.Network), env)
	if err != nil {
		return s, sb, err
	}
	if err := s.mayMove(sb, n); err != nil {
		return s, sb, err
	}
	if sb.Removing {
		return s, sb, refuse(Refused, "container %s is being removed", sb.Spec.Name)
	}
	att.Network = n.ID
	if err := att.ValidateLocal(); err != nil {
		return s, sb, invalid(err)
	}
	if slices.ContainsFunc(sb.Spec.Networks, func(a model.NetworkAttachment) bool { return a.Network == n.ID }) {
		return s, sb, refuse(Exists, "container %s is on network %s already", sb.Spec.Name, n.Spec.Name)
	}
	sb.Spec.Networks = append(slices.Clone(sb.Spec.Networks), att)
	sb.Meta.UpdatedAt = env.Now
	next, err := s.withSandbox(sb).attach(sb.ID, att, env)
	if err != nil {
		return s, sb, err
	}
	return next, next.Sandboxes[sb.ID], nil
}

// mayMove returns an error if a sandbox cannot be connected or disconnected. This is the case if it shares a network
// stack, or if the network has no endpoints.
func (s State) mayMove(sb Sandbox, n model.Network) error {
	switch {
	case sb.Spec.Mode == model.ModeHost:
		return refuse(Refused, "container %s is on the host's network stack: it can neither be connected nor disconnected", sb.Spec.Name)
	case sb.Spec.Mode == model.ModeShared:
		return refuse(Refused, "container %s uses the network stack of %s: connect or disconnect that one", sb.Spec.Name, s.nameOf(sb.Spec.SharedWith))
	case driver.Of(n).Stack:
		return refuse(Refused, "a container cannot be connected to or disconnected from network %s: it is chosen when the container is made", n.Spec.Name)
	}
	return nil
}

func (s State) nameOf(id model.TaskID) string {
	if sb, ok := s.Sandboxes[id]; ok {
		return sb.Spec.Name
	}
	return model.ShortID(id)
}

// attach allocates the endpoint for an attachment in the spec. The managers allocate the endpoints on networks of the
// cluster.
func (s State) attach(id model.TaskID, att model.NetworkAttachment, env Env) (State, error) {
	sb := s.Sandboxes[id]
	if err := limits.Attachments(sb.Spec.Networks...).Check(); err != nil {
		return s, invalid(err)
	}
	interfaces := maps.Clone(sb.Interfaces)
	prefix := cmp.Or(s.Networks[att.Network].Spec.Options[driver.InterfacePrefix], "eth")
	sb.Interfaces = map[model.NetworkID]string{att.Network: freeInterface(prefix, interfaces)}
	maps.Copy(sb.Interfaces, interfaces)
	n, ok := s.Networks[att.Network]
	if !ok {
		return s.withSandbox(sb), nil
	}
	d := driver.Of(n.Network)
	if n.Spec.ConfigOnly {
		return s, refuse(Invalid, "network %s only holds settings: use one made with `--config-from %[1]s`",
			n.Spec.Name)
	}
	if !n.Allocated() {
		return s, refuse(Refused, "network %s has no subnet on this host, since all that it could have overlap its routes: make a network with --subnet", n.Spec.Name)
	}
	if n.ID == model.PredefinedNetworkID(model.DriverBridge) && len(att.Aliases) > 0 {
		return s, refuse(Invalid, "network bridge does not resolve names, aliases neither: use a network made with `swarmnet network create`")
	}
	ep := s.newEndpoint(sb, n, att, env)
	var err error
	if d.Addresses == driver.Theirs {
		err = checkWish(n, att)
	} else {
		ep, err = s.allocate(sb, ep, att)
	}
	if err != nil {
		return s, err
	}
	sb.Endpoints = append(slices.Clone(sb.Endpoints), ep)
	return s.withSandbox(s.routed(sb)), nil
}

// freeInterface returns the first unused name with a prefix, such as eth0, eth1, …
func freeInterface(prefix string, used map[model.NetworkID]string) string {
	taken := map[string]bool{}
	for _, name := range used {
		taken[name] = true
	}
	i := 0
	for taken[fmt.Sprint(prefix, i)] {
		i++
	}
	return fmt.Sprint(prefix, i)
}

// Disconnect disconnects a sandbox from a network.
func (s State) Disconnect(ref, network string, env Env) (State, Sandbox, error) {
	sb, err := s.Sandbox(ref)
	if err != nil {
		return s, sb, err
	}
	n, err := s.attachable(network, env)
	if err != nil {
		return s, sb, err
	}
	return s.disconnect(sb, n, env)
}

// ForceDisconnect is like Disconnect, but it also works if the network no longer exists. Then network is its id or the
// beginning of it. A node that has left its cluster may have sandboxes on such networks.
func (s State) ForceDisconnect(ref, network string, env Env) (State, Sandbox, error) {
	next, sb, err := s.Disconnect(ref, network, env)
	if err == nil || sb.ID == "" || network == "" {
		return next, sb, err
	}
	for _, a := range sb.Spec.Networks {
		if _, missing := s.attachable(string(a.Network), env); missing != nil && refs.MeansID(network, a.Network) {
			return s.disconnect(sb, model.Network{ID: a.Network}, env)
		}
	}
	return next, sb, err
}

func (s State) disconnect(sb Sandbox, n model.Network, env Env) (State, Sandbox, error) {
	if n.Spec.Driver == model.DriverNone && sb.Spec.Mode == model.ModeNone { // Docker demands this before a connect
		sb.Spec.Mode, sb.Meta.UpdatedAt = model.ModeNetworks, env.Now
		return s.withSandbox(sb), sb, nil
	}
	if err := s.mayMove(sb, n); err != nil {
		return s, sb, err
	}
	on := func(a model.NetworkAttachment) bool { return a.Network == n.ID }
	if !slices.ContainsFunc(sb.Spec.Networks, on) {
		return s, sb, refuse(Refused, "container %s is not on network %s", sb.Spec.Name, n.Spec.Name)
	}
	sb.Spec.Networks = slices.DeleteFunc(slices.Clone(sb.Spec.Networks), on)
	sb.Meta.UpdatedAt, sb.Draining = env.Now, false
	sb.Interfaces = maps.Clone(sb.Interfaces)
	delete(sb.Interfaces, n.ID)
	sb.Given = maps.Clone(sb.Given)
	delete(sb.Given, n.ID)
	for i, ep := range sb.Endpoints {
		if ep.Network == n.ID {
			sb.Endpoints = slices.Delete(slices.Clone(sb.Endpoints), i, i+1)
			s = s.free(ep)
			break
		}
	}
	sb = s.routed(sb)
	return s.withSandbox(sb), sb, nil
}

// routed marks the endpoint with the default route.
func (s State) routed(sb Sandbox) Sandbox {
	network := func(id model.NetworkID) model.Network { return s.Networks[id].Network }
	sb.Endpoints = Routed(sb.Endpoints, sb.Spec.Networks, RouteNeeds(sb.Spec.Task, sb.Spec.Ports), network)
	return sb
}

// RouteNeeds returns what the default route of a sandbox should carry.
func RouteNeeds(t model.TaskSpec, ports []model.PortSpec) model.RouteNeeds {
	return model.RouteNeeds{Ports: len(ports) > 0, IPv6: !t.DisablesIPv6()}
}

// Routed marks the endpoint with the default route. Endpoints with which the sandbox has joined a service take
// precedence, because connections to the service's ports use them on every node. Among those, needs do not count,
// because the managers must come to the same result.
func Routed(
	eps []model.Endpoint, atts []model.NetworkAttachment, needs model.RouteNeeds,
	network func(model.NetworkID) model.Network,
) []model.Endpoint {
	var all, joined []model.RouteOption
	for _, ep := range eps {
		o := model.RouteOption{Network: network(ep.Network), Gateways: ep.Gateways}
		o.Network.ID = ep.Network // the node may not know the network yet
		if i := slices.IndexFunc(atts, func(a model.NetworkAttachment) bool { return a.Network == ep.Network }); i >= 0 {
			o.Priority = atts[i].GatewayPriority
		}
		all = append(all, o)
		if ep.Service != "" {
			joined = append(joined, o)
		}
	}
	best := cmp.Or(model.DefaultRouteNetwork(joined, model.RouteNeeds{}), model.DefaultRouteNetwork(all, needs))
	eps = slices.Clone(eps)
	for i := range eps {
		eps[i].DefaultRoute = eps[i].Network == best
	}
	return eps
}
