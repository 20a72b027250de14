package changes

import (
	"maps"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Part is a part of a state.
type Part struct {
	// Set has the tasks that have changed with all their endpoints, and their services, networks and nodes. Of such a
	// service it has the node's own tasks, and as many others as decide the results of the changed ones. If the service
	// itself has changed, it has all. It always has this node and the ingress network.
	Set  model.AssignmentSet
	View gossip.View
	// Own is Set with all of the node's own tasks, and with the endpoints of those that are on one of its networks.
	Own model.AssignmentSet
}

// scope names the objects of a part.
type scope struct {
	tasks          map[model.TaskID]bool
	services       map[model.ServiceID]bool
	networks       map[model.NetworkID]bool
	nodes          map[model.NodeID]bool
	endpoints, own map[model.EndpointID]bool
}

// scopeOf returns the scope of a difference. It goes through the endpoints a few times and keeps no index, because that
// takes less time than it took to compare them.
func scopeOf(was, is *Step, d difference) scope {
	s := scope{
		tasks: maps.Clone(d.tasks), services: maps.Clone(d.services), networks: maps.Clone(d.networks),
		nodes:     map[model.NodeID]bool{is.Set.Self: true},
		endpoints: map[model.EndpointID]bool{}, own: map[model.EndpointID]bool{},
	}
	s.addServices(was, is, d)
	for id, t := range is.Set.Tasks {
		if s.services[t.In()] {
			s.tasks[id] = true
		}
	}
	for _, ep := range d.former {
		s.addEndpoint(ep)
	}
	var own []model.EndpointID
	for id, ep := range is.Set.Endpoints {
		if s.tasks[ep.Task] {
			s.addEndpoint(ep)
		} else if ep.Node == is.Set.Self {
			own = append(own, id)
		}
	}
	s.addNetworks(was.Set)
	s.addNetworks(is.Set)
	s.addOwn(is.Set, own)
	return s
}

// addServices adds the services of the changed tasks, and the other tasks that are needed of each service.
func (s scope) addServices(was, is *Step, d difference) {
	groups := map[model.ServiceID]*group{}
	of := func(id model.ServiceID) *group {
		if groups[id] == nil && id != "" {
			groups[id], s.services[id] = &group{names: map[string]bool{}, contested: map[pool]bool{}}, true
		}
		return groups[id]
	}
	for id := range d.services {
		of(id)
	}
	for id := range d.tasks {
		of(was.Set.Tasks[id].In())
		of(is.Set.Tasks[id].In())
	}
	for _, ep := range d.former {
		of(ep.Service).note(was, ep)
	}
	for id, ep := range is.Set.Endpoints {
		if d.tasks[ep.Task] {
			of(ep.Service).note(is, ep)
			if old, had := was.Set.Endpoints[id]; had {
				of(old.Service).note(was, old)
			}
		}
	}
	for _, ep := range is.Set.Endpoints {
		if g := groups[ep.Service]; g != nil && !d.tasks[ep.Task] && (d.services[ep.Service] || g.needs(is, &ep)) {
			s.tasks[ep.Task] = true
		}
	}
	maps.DeleteFunc(groups, func(_ model.ServiceID, g *group) bool { return len(g.contested) == 0 && !g.hasPreferred })
	if len(groups) == 0 {
		return
	}
	for _, ep := range is.Set.Endpoints {
		if groups[ep.Service] != nil {
			s.tasks[ep.Task] = true
		}
	}
}

// group collects what the changed endpoints of a service share with its other endpoints.
//
// Endpoints affect each other in two ways. They may have the same name. And those in doubt, or unhealthy, are only
// used if no other is left: see gossip.Usable. One unchanged endpoint that is beyond doubt settles that for its pool,
// so it stands for all others. Without one, all are needed. They also are if one is preferred, which may displace any.
type group struct {
	names     map[string]bool // in lower case
	contested map[pool]bool   // has a changed endpoint that is ready, and no endpoint beyond doubt has been found

	hasPreferred bool
}

// pool stands for the endpoints of a service among which a balancer chooses.
type pool struct {
	network      model.NetworkID
	defaultRoute bool
}

// note adds a version of a changed endpoint. g is nil for an endpoint without a service.
func (g *group) note(in *Step, ep model.PeerEndpoint) {
	if g == nil {
		return
	}
	g.names[strings.ToLower(ep.TaskName)], g.names[strings.ToLower(ep.Hostname)] = true, true
	delete(g.names, "")
	g.hasPreferred = g.hasPreferred || isPreferred(&ep)
	if ready(in, ep) {
		g.contested[pool{ep.Network, ep.DefaultRoute}] = true
	}
}

// needs reports whether an unchanged endpoint belongs into the part.
func (g *group) needs(in *Step, ep *model.PeerEndpoint) bool {
	g.hasPreferred = g.hasPreferred || isPreferred(ep)
	if p := (pool{ep.Network, ep.DefaultRoute}); g.contested[p] && beyondDoubt(in, *ep) {
		delete(g.contested, p)
		return true
	}
	return g.names[strings.ToLower(ep.TaskName)] || g.names[strings.ToLower(ep.Hostname)]
}

func isPreferred(ep *model.PeerEndpoint) bool { return ep.Preferred || ep.PreferredByPorts }

func ready(in *Step, ep model.PeerEndpoint) bool {
	return len(gossip.Usable(in.Set, in.View, []model.PeerEndpoint{ep})) > 0
}

// beyondDoubt reports whether an endpoint is used whatever other endpoints its service has, and replaces all last choices.
func beyondDoubt(in *Step, ep model.PeerEndpoint) bool {
	n := in.Set.Nodes[ep.Node]
	absent := n.Status.State == model.NodeDisconnected || n.Status.State == model.NodeDown
	row, hasRow := in.View.Row(ep.ID, ep.Node)
	lastChoice := row.State == gossip.EndpointUnhealthy || ep.LacksSidecar || ep.GivenUp
	// Only an endpoint with a row replaces given-up ones, and only the gossip tables bring those.
	leavesGivenUp := !hasRow && in.Set.TablesRevision != 0
	return n.Index != 0 && !absent && !lastChoice && !leavesGivenUp && in.View.Nodes[ep.Node] != gossip.Dead &&
		in.View.Reaches(in.Set, ep) && ready(in, ep)
}

func (s scope) addEndpoint(ep model.PeerEndpoint) {
	s.endpoints[ep.ID], s.own[ep.ID], s.networks[ep.Network], s.nodes[ep.Node] = true, true, true, true
}

// addNetworks adds the ingress network, and the networks that the services and tasks name.
func (s scope) addNetworks(set model.AssignmentSet) {
	add := func(list []model.NetworkAttachment) {
		for _, a := range list {
			s.networks[a.Network] = true
		}
	}
	for id := range s.services {
		add(set.Services[id].Spec.Networks)
		for _, v := range set.Services[id].VIPs {
			s.networks[v.Network] = true
		}
	}
	for id := range s.tasks {
		add(set.Tasks[id].Attachments())
	}
	if n, ok := set.IngressNetwork(); ok {
		s.networks[n.ID] = true
	}
}

// addOwn adds the further endpoints of Part.Own, out of the node's endpoints in list.
func (s scope) addOwn(set model.AssignmentSet, list []model.EndpointID) {
	near := map[model.TaskID]bool{}
	for _, id := range list {
		if s.networks[set.Endpoints[id].Network] {
			near[set.Endpoints[id].Task] = true
		}
	}
	for _, id := range list {
		if near[set.Endpoints[id].Task] {
			s.own[id] = true
		}
	}
}

// part returns the objects of the scope that a state has.
func (s scope) part(of *Step) Part {
	p := Part{Set: of.Set, View: of.View}
	p.Set.Nodes, p.Set.Networks = only(of.Set.Nodes, s.nodes), only(of.Set.Networks, s.networks)
	p.Set.Services, p.Set.Tasks = only(of.Set.Services, s.services), only(of.Set.Tasks, s.tasks)
	p.Set.Endpoints = only(of.Set.Endpoints, s.endpoints)
	p.Own = p.Set
	p.Own.Tasks, p.Own.Endpoints = of.Set.Tasks, only(of.Set.Endpoints, s.own)
	return p
}

func only[K comparable, V any](m map[K]V, keys map[K]bool) map[K]V {
	out := make(map[K]V, min(len(m), len(keys)))
	for k := range keys {
		if v, ok := m[k]; ok {
			out[k] = v
		}
	}
	return out
}
