package records

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Compute returns the names on a node's networks:
//
//	SERVICE, its aliases              the virtual address or, with dnsrr, the usable tasks in random order
//	tasks.SERVICE, tasks.ALIAS        the usable tasks
//	_PORT._PROTO.SERVICE, …ALIAS      SRV records of the ports: the name or, with dnsrr, the usable tasks
//	_PORT._PROTO.tasks.SERVICE        SRV records of the ports: the usable tasks
//	task name, 12-character task id,
//	aliases of an endpoint            the endpoint's addresses, while its task exists
//	fallback aliases of a service     like its other aliases, unless they are among the names above
//	hostname                          the endpoint's addresses, unless it is one of the names above
//
// SERVICE and its other forms hide all aliases and containers of that name.
//
// The names of a service or container exist until it is removed. So if nothing runs, they lead neither to an upstream
// nor to another stack. Some networks have no names: see model.Network.HasNames.
func Compute(set model.AssignmentSet, view gossip.View) *Records {
	r := &Records{zones: make(map[model.NetworkID]*zone, len(set.Networks))}
	for id, n := range set.Networks {
		if n.HasNames() {
			r.zones[id] = newZone(n)
		}
	}
	var named []model.PeerEndpoint
	members := map[attachment][]model.PeerEndpoint{}
	for _, id := range slices.Sorted(maps.Keys(set.Endpoints)) {
		ep := set.Endpoints[id]
		z := r.zones[ep.Network]
		if z == nil || ep.Desired == model.DesireRemove {
			continue
		}
		if !present(set, view, ep) {
			z.addStopped(claimantOf(set, ep), ep.TaskName, ep.Hostname)
			if ep.Service == "" { // a service keeps its aliases itself
				z.addStopped(claimantOf(set, ep), ep.Aliases...)
			}
			continue
		}
		z.addEndpoint(claimantOf(set, ep), set.Services[ep.Service], ep)
		if ep.Hostname != "" {
			named = append(named, ep)
		}
		if ep.Service != "" {
			at := attachment{ep.Service, ep.Network}
			members[at] = append(members[at], ep)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(set.Services), func(a, b model.ServiceID) int { return cmp.Compare(a, b) }) {
		if set.Services[id].Removing {
			continue // its name belongs to another network
		}
		for _, att := range set.Services[id].Spec.Networks {
			if z := r.zones[att.Network]; z != nil {
				s := set.Services[id]
				if set.Networks[att.Network].Spec.LAN { // it has no virtual IPs
					s.Spec.EndpointMode = model.EndpointDNSRR
				}
				z.addService(s, att, gossip.Usable(set, view, members[attachment{id, att.Network}]))
			}
		}
	}
	r.addHostnames(set, named)
	for _, z := range r.zones {
		z.sort()
	}
	return r
}

type attachment struct {
	service model.ServiceID
	network model.NetworkID
}

func (z *zone) addService(s model.Service, att model.NetworkAttachment, usable []model.PeerEndpoint) {
	vips := s.VIPOn(att.Network)
	var tasks []netip.Addr
	var names []string
	for _, ep := range usable {
		tasks, names = append(tasks, addresses(ep)...), append(names, cmp.Or(ep.TaskName, model.ShortID(ep.Task)))
	}
	z.reverse(s.Spec.Name, vips...)
	by := claimant{changes.Owner{Service: s.ID}, dnsnames.Deployment(s.Spec.Labels)}
	add := func(name string, rotate bool, addrs []netip.Addr, hosts []string) {
		for _, key := range by.keys(name) {
			z.addKey(by.owner, key, rotate, addrs)
			z.names[key].addPorts(s, hosts)
		}
	}
	addName := func(rank, name string) {
		if s.Spec.EndpointMode == model.EndpointDNSRR {
			add(rank+name, true, tasks, names)
		} else {
			add(rank+name, false, vips, []string{name})
		}
		add(rank+"tasks."+name, true, tasks, names)
	}
	addName(serviceKey, s.Spec.Name)
	regular, fallbacks := dnsnames.Split(&s.Spec, att.Aliases)
	stackKey := z.keyOnOwnNetwork(&s.Spec)
	for _, name := range regular {
		addName(regularKey, name)
		if name == stackKey {
			key := strings.ToLower(name)
			z.names[key].isStackKey, z.names["tasks."+key].isStackKey = true, true
		}
	}
	for _, name := range fallbacks {
		addName(fallbackKey, name)
	}
}

// claimantOf returns the owner of an endpoint's names. A project is on one node, which has the labels of its containers.
func claimantOf(set model.AssignmentSet, ep model.PeerEndpoint) claimant {
	ofService := dnsnames.Deployment(set.Services[ep.Service].Spec.Labels)
	ofContainer := dnsnames.Deployment(set.Tasks[ep.Task].Spec.Labels)
	return claimant{changes.OwnerOf(ep.Service, ep.Task), cmp.Or(ofService, ofContainer)}
}

func (z *zone) addEndpoint(by claimant, s model.Service, ep model.PeerEndpoint) {
	short, addrs := model.ShortID(ep.Task), addresses(ep)
	if ep.TaskName != "" {
		z.add(by, ep.TaskName, false, addrs...)
	}
	if short != ep.TaskName && short != "" {
		z.add(claimant{owner: by.owner}, short, false, addrs...) // nobody else has this name
	}
	addAliases := func(rank string, aliases []string) {
		for _, alias := range aliases {
			if !serviceAlias(s, ep.Network, alias) {
				z.add(by, rank+alias, false, addrs...)
			}
		}
	}
	regular, fallbacks := dnsnames.Split(&s.Spec, ep.Aliases)
	addAliases(regularKey, regular)
	addAliases(fallbackKey, fallbacks)
	z.reverse(cmp.Or(ep.TaskName, short), addrs...)
}

// serviceAlias reports whether an alias of a task's endpoint is an alias of its service. Then it stands for the
// service.
func serviceAlias(s model.Service, n model.NetworkID, alias string) bool {
	return slices.ContainsFunc(s.Spec.Networks, func(att model.NetworkAttachment) bool {
		return att.Network == n && slices.Contains(att.Aliases, alias)
	})
}

// present reports whether the own names of an endpoint have addresses. This is the case if its task runs and is not
// Gone. The task may be starting or draining, and its node may be disconnected, because these names only tell where
// the task is.
func present(set model.AssignmentSet, view gossip.View, ep model.PeerEndpoint) bool {
	if ep.Node == "" || ep.State.Terminal() {
		return false
	}
	return !view.Gone(set, ep)
}

func addresses(ep model.PeerEndpoint) []netip.Addr {
	return ordered.Map(ep.Addrs, func(p netip.Prefix) netip.Addr { return p.Addr().Unmap() })
}
