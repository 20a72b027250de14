package local

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// checkWish returns an error if an attachment needs a capability that the network's plugins do not have.
func checkWish(n Network, att model.NetworkAttachment) error {
	if len(att.Addrs) > 0 && !driver.Capable(n.Conf, driver.CapIPs) {
		return refuse(Invalid, "network %s gives no address that is asked for: none of its plugins has the capability %q; leave out --ip", n.Spec.Name, driver.CapIPs)
	}
	if !att.MAC.IsZero() && !driver.Capable(n.Conf, driver.CapMAC) {
		return refuse(Invalid, "network %s gives no Ethernet address that is asked for: none of its plugins has the capability %q; leave out --mac-address", n.Spec.Name, driver.CapMAC)
	}
	return nil
}

// wishes returns the interfaces of a sandbox that drivers create themselves, and whether one of them does not exist
// yet.
func (s State) wishes(sb Sandbox) (wishes map[model.NetworkID]driver.Wish, awaits bool) {
	mapper := s.mapper(sb)
	for _, att := range sb.Spec.Networks {
		n, ok := s.Networks[att.Network]
		if !ok || n.Conf == "" {
			continue
		}
		w := driver.Wish{Network: n.ID, Name: n.Spec.Name, Conf: n.Conf, BinDir: n.Spec.Options[driver.BinDir], Addrs: att.Addrs, MAC: att.MAC}
		if n.ID == mapper {
			w.Ports = sb.Ports
		}
		if wishes == nil {
			wishes = map[model.NetworkID]driver.Wish{}
		}
		wishes[n.ID], awaits = w, awaits || !sb.Given[n.ID]
	}
	return wishes, awaits
}

// mapper returns the network with plugins that publish the sandbox's ports: the first one with that capability, if
// none of its networks passes the fabric.
func (s State) mapper(sb Sandbox) model.NetworkID {
	var found model.NetworkID
	for _, att := range sb.Spec.Networks {
		n, own := s.Networks[att.Network]
		switch {
		case !own || !driver.Of(n.Network).Direct: // other networks are overlay networks
			return ""
		case found == "" && driver.Capable(n.Conf, driver.CapPorts):
			found = n.ID
		}
	}
	return found
}

// publishable returns an error if a sandbox has published ports that cannot lead to it.
func (s State) publishable(sb Sandbox, env Env) error {
	if len(sb.Spec.Ports) == 0 || len(sb.Spec.Networks) == 0 || s.mapper(sb) != "" {
		return nil
	}
	var last Network
	for _, att := range sb.Spec.Networks {
		n := s.Networks[att.Network]
		if i := slices.IndexFunc(env.Cluster, func(o model.Network) bool { return o.ID == att.Network }); i >= 0 {
			n.Network = env.Cluster[i]
		}
		if !driver.Of(n.Network).Direct {
			return nil
		}
		last = n
	}
	if last.Conf != "" {
		return refuse(Invalid, "network %s publishes no ports: none of its plugins has the capability %q; leave out --publish, or connect to a bridge network too", last.Spec.Name, driver.CapPorts)
	}
	return refuse(Invalid, "network %s publishes no ports: its members are reached under their own addresses; leave out --publish, or connect to a bridge network too", last.Spec.Name)
}

// Attached stores the attributes that a driver has assigned to a sandbox's endpoint.
func (s State) Attached(id model.TaskID, network model.NetworkID, g driver.Given) State {
	sb, ok := s.Sandboxes[id]
	i := slices.IndexFunc(sb.Endpoints, func(ep model.Endpoint) bool { return ep.Network == network })
	if !ok || i < 0 {
		return s
	}
	sb.Endpoints = slices.Clone(sb.Endpoints)
	ep := &sb.Endpoints[i]
	ep.Addrs, ep.MAC, ep.Gateways, ep.DNS = g.Addrs, g.MAC, g.Gateways, g.DNS
	sb.Given = maps.Clone(sb.Given)
	if sb.Given == nil {
		sb.Given = map[model.NetworkID]bool{}
	}
	sb.Given[network] = true
	return s.withSandbox(s.routed(sb))
}

// Detached removes the attributes from drivers after the sandbox's interfaces are gone.
func (s State) Detached(id model.TaskID) State {
	sb, ok := s.Sandboxes[id]
	if !ok || len(sb.Given) == 0 {
		return s
	}
	sb.Endpoints = slices.Clone(sb.Endpoints)
	for i := range sb.Endpoints {
		if ep := &sb.Endpoints[i]; sb.Given[ep.Network] {
			ep.Addrs, ep.MAC, ep.Gateways, ep.DNS = nil, model.MAC{}, nil, model.DNSConfig{}
		}
	}
	sb.Given = nil
	return s.withSandbox(s.routed(sb))
}
