package trace

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// policy checks that the service of an endpoint accepts the sandbox at address a.
func (t *tracer) policy(to model.PeerEndpoint, a netip.Addr) bool {
	spec, own := t.serviceOf(to).Spec, t.endpointsOf(t.stack)
	i := slices.IndexFunc(own, func(ep model.PeerEndpoint) bool { return ep.Network == to.Network })
	if !spec.HasPolicy() || i < 0 || to.Task == t.stack {
		return true
	}
	p, service, addr := policy.Of(spec), policy.ServiceOf(t.set, own[i]), own[i].Addr(a.Is6())
	switch {
	case p.Names(service):
		return t.ok("policy", fmt.Sprintf("%s allows the tasks of %s", spec.Name, service))
	case p.Contains(addr):
		return t.ok("policy", fmt.Sprintf("%s allows the address %s", spec.Name, addr))
	case service.Service != "":
		return t.refusedBy(spec, service)
	}
	return t.refusedBy(spec, addr)
}

// serviceOf returns the service of an endpoint's task, also if the endpoint is on a network without that service.
func (t *tracer) serviceOf(to model.PeerEndpoint) model.Service {
	for _, ep := range t.set.Endpoints {
		if ep.Task == to.Task && ep.Service != "" {
			return t.set.Services[ep.Service]
		}
	}
	return model.Service{}
}

// portPolicy checks that a service accepts the sandbox at a port of a node's address. Only a connection can tell,
// because the address that the task sees depends on the host's routes.
func (t *tracer) portPolicy(id model.ServiceID, node model.NodeID, to netip.AddrPort) bool {
	spec := t.set.Services[id].Spec
	if !spec.HasPolicy() {
		return true
	}
	if t.protocol == model.TCP {
		if _, err := t.probe.Dial(t.ctx, t.stack, to); !errors.Is(err, ErrSilent) {
			return err != nil || t.ok("policy", spec.Name+" allows this client by its address")
		}
	}
	client := t.set.Nodes[t.set.Self].Description.VTEP.Unmap()
	if node == t.set.Self {
		for _, ep := range t.endpointsOf(t.stack) {
			if t.set.Services[id].On(ep.Network) {
				return t.fail("policy", allowed(spec), fmt.Sprintf("refused by the policy of %s: "+
					"through a published port of its own node, "+
					"a container on the same network gets the fabric's source IP; "+
					"connect to the service's name instead", spec.Name))
			}
			if ep.DefaultRoute {
				client = ep.Addr(to.Addr().Is6())
			}
		}
	}
	return policy.Of(spec).Contains(client) || t.refusedBy(spec, client)
}

func (t *tracer) refusedBy(spec model.ServiceSpec, client fmt.Stringer) bool {
	return t.fail("policy", allowed(spec), fmt.Sprintf(
		"refused by the policy of %s: `swarmnet service update --allow-from-add %s %[1]s` allows it", spec.Name, client))
}

// egress checks that the sandbox may connect to an address through its gateway.
func (t *tracer) egress(a netip.Addr) bool {
	if t.set.HasOnlyInternalNetworks(t.set.Tasks[t.stack]) {
		return t.fail("route", a.String(), noWayOut)
	}
	spec := t.set.Services[t.set.Tasks[t.stack].Service].Spec
	if !spec.HasEgressPolicy() {
		return true
	}
	to := model.DestinationAt(a, t.port)
	list := policy.EgressOf(spec.AllowTo)
	if t.gateways().Allows(list, t.protocol.String(), a, t.port) {
		return t.ok("policy", fmt.Sprintf("%s may connect to %s", spec.Name, to))
	}
	cause := ""
	if list.Allows(a, t.port) {
		cause = ", because an allowed range does not include the host itself"
	}
	return t.fail("policy", "destinations of "+spec.Name+": "+firstOf(spec.AllowTo), fmt.Sprintf(
		"refused by the egress policy of %s%s: `swarmnet service update --allow-to-add %s %[1]s` allows it",
		spec.Name, cause, to))
}

// allowed describes a policy by its first sources.
func allowed(spec model.ServiceSpec) string {
	return spec.Name + " allows only " + firstOf(spec.AllowFrom)
}

func firstOf(list []string) string {
	if len(list) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
	}
	return strings.Join(list, ", ")
}
