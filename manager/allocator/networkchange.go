package allocator

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/manager/agenda"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A change of a network's settings has up to three independent parts. Each takes a step whenever all nodes have applied
// the last one:
//   - Encryption: the nodes accept both kinds of packets, then they send the new kind, then they drop the old one.
//   - The gateway: tasks that need another way out are replaced, then the others' routes change, then it closes.
//   - IPv6: the subnet opens, then nodes and tasks get addresses, then services do.
//
// The steps follow from the state alone, so a new leader goes on, and an opposite change turns around.

// advance takes the next step of a network's change.
func (p *planner) advance(n model.Network) {
	p.wait.On(agenda.Acknowledgements, agenda.Nodes, agenda.Services, agenda.Addresses(n.ID))
	v := p.d.View()
	if len(v.Lagging(n)) > 0 {
		return
	}
	same := state.AdvanceNetwork{
		ID: n.ID, Version: n.Meta.Updated,
		Changing: true, Switching: n.Switching, Closing: n.Closing, Encrypted: n.Encrypted,
	}
	next := same

	p.displaceTasks(n)
	var routes []state.ChangeEndpoint
	if len(v.GatewayUsers(n)) == 0 {
		routes = p.routeChanges(n)
		next.Closing = n.Closing && len(routes) > 0
	}

	switch encrypts := v.ShouldEncrypt(n); {
	case encrypts == n.Encrypted:
		next.Switching = false
	case v.SwitchAwaits(n) == "":
		next.Encrypted = encrypts
	}

	giveAddrs, lacksAddrs := p.nextIPv6Step(n)
	next.Changing = next != same || n.Switching || n.Closing || len(routes) > 0 || lacksAddrs
	if next == same && len(routes) == 0 && giveAddrs == nil {
		return // it waits
	}
	// The nodes acknowledge the whole step with the network's revision. That comes first, because the draft may get full.
	p.d.Step(func() {
		if p.d.Do(next).Err != nil {
			return
		}
		for _, c := range routes {
			p.d.Do(c)
		}
		if giveAddrs != nil {
			giveAddrs()
		}
	})
}

// displaceTasks has the tasks that need another default route replaced by their update policy. It cannot wait for the
// end of an update: a task on a node that is down loses its route at once, and nothing would show its need afterwards.
func (p *planner) displaceTasks(n model.Network) {
	if !n.Closing {
		return
	}
	for _, s := range slices.Collect(p.d.View().ServicesByNetwork(n.ID)) {
		c := state.RebalanceService{ID: s.ID, Message: "network " + n.Spec.Name + " became internal"}
		for t := range p.d.View().TasksByService(s.ID) {
			if t.Wanted() && !t.Displaced && p.d.View().NeedsAnotherRoute(t) {
				c.Tasks = append(c.Tasks, t.ID)
			}
		}
		if len(c.Tasks) > 0 {
			p.d.Do(c)
		}
	}
}

// routeChanges takes the default route from the tasks on an internal network, and gives one to tasks that can have one
// now. A task with ports keeps the way by which its clients come. Nodes choose the routes of standalone containers.
func (p *planner) routeChanges(n model.Network) (changes []state.ChangeEndpoint) {
	v := p.d.View()
	for e := range v.EndpointsByNetwork(n.ID) {
		t := p.view.Task(e.Task)
		if t.Standalone() || e.Service == "" { // a network that a user has connected carries no default route
			continue
		}
		hasRoute := false
		var networks []model.Network
		endpointOn := map[model.NetworkID]model.EndpointID{}
		for other := range v.EndpointsByTask(t.ID) {
			hasRoute = hasRoute || other.DefaultRoute
			if on, _ := v.Network(other.Network); other.Service != "" {
				networks = append(networks, on)
				endpointOn[on.ID] = other.ID
			}
		}
		losesRoute := e.DefaultRoute && !n.HasGateway()
		if losesRoute {
			changes = append(changes, state.ChangeEndpoint{ID: e.ID})
		}
		needs := model.RouteNeeds{Ports: len(t.Ports) > 0, IPv6: !t.Spec.DisablesIPv6()}
		if route := model.ServiceRouteNetwork(networks, needs); route != "" && (losesRoute || !hasRoute && !needs.Ports) {
			changes = append(changes, state.ChangeEndpoint{ID: endpointOn[route], DefaultRoute: true})
		}
	}
	return changes
}

// nextIPv6Step reports whether members of a network lack an IPv6 address. give allocates those whose turn it is. It is
// nil if they must wait for the subnet.
func (p *planner) nextIPv6Step(n model.Network) (give func(), lacks bool) {
	if !n.Spec.IPv6 || n.Spec.LAN {
		return nil, false
	}
	steps := p.nodesWithoutIPv6(n)
	if len(steps) == 0 {
		steps = p.endpointsWithoutIPv6(n)
	}
	if len(steps) == 0 {
		steps = p.servicesWithoutIPv6(n)
	}
	freeAddr := func() (netip.Prefix, bool) {
		a, due := p.d.View().FreeAddr(n.ID, true, p.d.Now())
		p.wait.Until(due)
		sub, ok := n.SubnetOf(a)
		return netip.PrefixFrom(a, sub.Prefix.Bits()), ok && p.awaitsReports(n) == ""
	}
	isAdding := slices.ContainsFunc(n.Subnets, func(sub model.Subnet) bool { return sub.Adding })
	if _, ok := freeAddr(); !ok || len(steps) == 0 {
		return nil, len(steps) > 0 || isAdding
	}
	return func() {
		for _, with := range steps {
			if addr, ok := freeAddr(); ok {
				p.d.Do(with(addr))
			}
		}
	}, true
}

// addrGrant returns the command that gives a member of a network another address.
type addrGrant func(netip.Prefix) state.Command

func (p *planner) nodesWithoutIPv6(n model.Network) (grants []addrGrant) {
	if !n.Spec.Ingress {
		return nil
	}
	for node := range p.view.Nodes() {
		if len(node.Ingress) == 1 {
			grants = append(grants, func(addr netip.Prefix) state.Command {
				return state.AllocateNodeIngress{Node: node.ID, Addrs: []netip.Prefix{node.Ingress[0], addr}}
			})
		}
	}
	return grants
}

func (p *planner) endpointsWithoutIPv6(n model.Network) (grants []addrGrant) {
	for e := range p.d.View().EndpointsByNetwork(n.ID) {
		if !e.Addr(true).IsValid() && !p.view.Task(e.Task).Spec.DisablesIPv6() {
			grants = append(grants, func(addr netip.Prefix) state.Command {
				return state.ChangeEndpoint{ID: e.ID, DefaultRoute: p.hasRoute(e.ID), AddAddrs: []netip.Prefix{addr}}
			})
		}
	}
	return grants
}

// hasRoute reads an endpoint again, because the same plan may have changed its route.
func (p *planner) hasRoute(id model.EndpointID) bool {
	e, _ := p.d.View().Endpoint(id)
	return e.DefaultRoute
}

func (p *planner) servicesWithoutIPv6(n model.Network) (grants []addrGrant) {
	for s := range p.d.View().ServicesByNetwork(n.ID) {
		// A service whose spec is not allocated yet gets both addresses from vips.
		if len(s.VIPOn(n.ID)) == 1 && s.Allocated == s.SpecVersion && !s.Removing {
			grants = append(grants, func(addr netip.Prefix) state.Command {
				vips := append(slices.Clip(s.VIPs), model.VIP{Network: n.ID, Addr: addr.Addr()})
				return state.AllocateService{ID: s.ID, Version: s.SpecVersion, VIPs: vips, Ports: s.Ports}
			})
		}
	}
	return grants
}
