package flows

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/doctor/egress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/tally"
)

// Names knows the present and the recent owners of addresses and published ports. The fields are exported for storing.
type Names struct {
	Owners map[address][]owner // the oldest first
	Local  map[model.TaskID]localSandbox
	last   *changes.Step
	hosts  map[netip.Addr]owner // of last; nil until it is needed
	// gateways are those of last, too.
	gateways *egress.Gateways
}

// address is an IP address or, with Port, a published port.
type address struct {
	Addr     netip.Addr
	Protocol string
	Port     uint16
}

type owner struct {
	ID      string
	Party   Party
	Network model.NetworkID
	Service model.ServiceID // of a task
	Fabric  bool            // the address stands for all clients that a fabric masquerades
	// Isolated is set if only members of its network reach the address, and Ingress if not even those do.
	Isolated, Ingress bool
	// Created is by the managers' clock. Until is zero for the present owner.
	Created, Until time.Time
}

type localSandbox struct {
	Party Party
	Until time.Time // zero while it is assigned
	// Networks also has those that the sandbox has left.
	Networks []model.NetworkID
}

// NewNames returns Names that know nothing.
func NewNames() *Names {
	return &Names{Owners: map[address][]owner{}, Local: map[model.TaskID]localSandbox{}}
}

// Step follows the assignments. It reports whether an address has got another owner. The counters should then be read,
// before they have connections of both.
func (n *Names) Step(to *changes.Step, now time.Time) (reused bool) {
	part, was := to.Set, map[address]owner{}
	switch c, known := to.Since(n.last); {
	case known && c.OnlyLabels: // no owner depends on labels, and a service may have thousands of ports
		part = model.AssignmentSet{}
	case known:
		part, was = c.Is.Set, owners(c.Was.Set, n.last.Set)
	default:
		for a := range n.Owners {
			was[a] = owner{}
		}
	}
	n.last, n.hosts, n.gateways = to, nil, nil
	is := owners(part, to.Set)
	for a, o := range is {
		reused = n.give(a, o, now) || reused
	}
	for a := range was {
		if list := n.Owners[a]; is[a].ID == "" && len(list) > 0 && list[len(list)-1].Until.IsZero() {
			list[len(list)-1].Until = now
		}
	}
	for id, t := range part.Tasks {
		n.Local[id] = localSandbox{Party: ownParty(to.Set, t), Networks: n.Local[id].Networks}
	}
	for _, ep := range part.Endpoints {
		if s, ok := n.Local[ep.Task]; ok && !slices.Contains(s.Networks, ep.Network) {
			s.Networks = append(s.Networks, ep.Network)
			n.Local[ep.Task] = s
		}
	}
	return reused
}

func (n *Names) give(a address, o owner, now time.Time) (reused bool) {
	list := n.Owners[a]
	if len(list) > 0 {
		switch old := &list[len(list)-1]; {
		case old.ID == o.ID:
			*old = o
			return false
		case !old.Until.IsZero():
		case o.Created.After(old.Created) && o.Created.Before(now): // this node has missed the time between the two
			old.Until = o.Created
		default:
			old.Until = now
		}
	}
	n.Owners[a] = append(list, o)
	return len(list) > 0
}

// Expire forgets the parties that have left long enough ago for their counters to have been read.
func (n *Names) Expire(now time.Time) {
	old := func(until time.Time) bool { return !until.IsZero() && now.Sub(until) > 5*ReadEvery }
	for a, list := range n.Owners {
		n.Owners[a] = slices.DeleteFunc(list, func(o owner) bool { return old(o.Until) })
		if len(n.Owners[a]) == 0 {
			delete(n.Owners, a)
		}
	}
	for id, s := range n.Local {
		if old(s.Until) {
			delete(n.Local, id)
		} else if n.last != nil && n.last.Set.Tasks[id].ID == "" && s.Until.IsZero() {
			s.Until = now
			n.Local[id] = s
		}
	}
}

// owners returns the addresses in a part of the set all.
func owners(part, all model.AssignmentSet) map[address]owner {
	out := map[address]owner{}
	ports := func(list []model.PortSpec, p Party) {
		for _, port := range list {
			if port.HostIP.IsUnspecified() {
				port.HostIP = netip.Addr{}
			}
			out[address{port.HostIP, port.Protocol.String(), port.Published}] = owner{ID: p.Name, Party: p}
		}
	}
	isIsolated := func(id model.NetworkID) bool {
		network, known := all.Networks[id]
		return known && !driver.Of(network).Direct
	}
	for _, ep := range part.Endpoints {
		o := owner{ID: string(ep.Task), Network: ep.Network, Service: ep.Service, Created: ep.Meta.CreatedAt}
		o.Party = taskParty(all, ep.Task, ep.TaskName, ep.Service, ep.Node)
		o.Isolated, o.Ingress = isIsolated(ep.Network), all.Networks[ep.Network].Spec.Ingress
		for _, a := range ep.Addrs {
			out[address{Addr: a.Addr()}] = o
		}
	}
	for _, t := range part.Tasks {
		if !t.Status.State.Terminal() {
			ports(t.Ports, ownParty(all, t).group())
		}
	}
	for id, s := range part.Services {
		p := Party{Service: s.Spec.Name}.group()
		ports(s.Ports, p)
		for _, v := range s.VIPs {
			out[address{Addr: v.Addr}] = owner{ID: string(id), Party: p, Isolated: isIsolated(v.Network)}
		}
	}
	return out
}

func ownParty(set model.AssignmentSet, t model.Task) Party {
	return taskParty(set, t.ID, t.Name(), t.In(), set.Self)
}

// taskParty shortens the ids in a task's name. The set may lack the task's service.
func taskParty(
	set model.AssignmentSet, id model.TaskID, name string, service model.ServiceID, node model.NodeID,
) Party {
	p := Party{Sandbox, cmp.Or(name, model.ShortID(id)), set.Services[service].Spec.Name, set.Nodes[node].Name()}
	if slot, ok := strings.CutSuffix(name, "."+string(id)); ok {
		p.Service, slot, _ = strings.Cut(slot, ".")
		if slot == string(node) {
			slot = p.Node
		}
		p.Kind, p.Name = Task, p.Service+"."+slot+"."+model.ShortID(id)
	}
	return p
}

// at returns the owner of an address at a time. A time between two owners belongs to the later one, because this node
// may have learnt late of it.
func (n *Names) at(a address, t time.Time) (o owner) {
	for _, o = range n.Owners[a] {
		if t.Before(o.Until) {
			break
		}
	}
	return o
}

// peer returns the owner of a counter's address.
func (n *Names) peer(c tally.Counter) owner {
	if !c.Peer.IsValid() {
		return owner{Party: Others}
	}
	if o := n.at(address{Addr: c.Peer}, c.Last); o.ID != "" {
		return o
	}
	if asAllowed(c.Peer).IsLoopback() {
		return owner{Party: Party{Kind: Node, Name: "localhost"}}
	}
	if n.hosts == nil && n.last != nil {
		n.hosts = hosts(n.last.Set)
	}
	return cmp.Or(n.hosts[c.Peer], owner{Party: Party{Kind: Outside, Name: c.Peer.String()}})
}

// hosts returns the addresses of the nodes and of their fabrics.
func hosts(set model.AssignmentSet) map[netip.Addr]owner {
	out := map[netip.Addr]owner{}
	party := func(n model.Node) Party { return Party{Kind: Node, Name: n.Name(), Node: n.Name()} }
	for _, network := range set.Networks {
		for _, sub := range network.Subnets {
			if !driver.Of(network).Direct {
				out[sub.Gateway] = owner{Party: party(set.Nodes[set.Self]), Fabric: true}
			}
		}
	}
	for _, n := range set.Nodes {
		o := owner{Party: party(n)}
		if !n.Description.OutboundOnly || n.ID == set.Self { // otherwise a host of this LAN may have the address
			out[n.Description.VTEP], out[n.Description.GossipAddr.Addr()] = o, o
		}
		o.Fabric = true
		for _, a := range n.Ingress {
			out[a.Addr()], out[overlay.TunnelPrefix(n.Index, a.Addr().Is6()).Addr()] = o, o
		}
	}
	return out
}

// asAllowed returns a client's address as a policy names it. Tasks see other addresses in place of loopback.
func asAllowed(a netip.Addr) netip.Addr {
	switch a.String() {
	case overlay.HostAddr:
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case overlay.HostAddr6:
		return netip.IPv6Loopback()
	}
	return a
}

// Of returns the party of a sandbox of this node.
func (n *Names) Of(sandbox model.TaskID) Party {
	return cmp.Or(n.Local[sandbox].Party, Party{Kind: Sandbox, Name: model.ShortID(sandbox)})
}

// Key returns the flow of a counter in a sandbox. It returns false for connections that the server counts if they
// arrive, and for handshakes.
func (n *Names) Key(sandbox model.TaskID, c tally.Counter) (Key, bool) {
	peer := n.peer(c)
	k := Key{From: peer.Party, To: n.Of(sandbox), Protocol: c.Protocol, Port: c.Port, Verdict: Accepted}
	switch c.Place {
	case tally.Lost:
		return lostKey, true
	case tally.SentSYN, tally.GotAccept, tally.GotReset:
		return k, false
	case tally.Resolver:
		return Key{From: k.To, To: Party{Kind: Outside, Name: c.Name}, Protocol: "dns", Verdict: Unresolved}, true
	case tally.Outbound, tally.Blocked:
		if peer.Isolated { // see isolation.go
			k.From, k.To, k.Verdict = k.To, k.From, Refused
			return k, true
		}
		return outbound(k, c), peer.ID == ""
	case tally.EmptyVIP:
		k.From, k.To, k.Verdict = k.To, k.From, NoBackend
		return k, true
	case tally.EmptyPort:
		port := func(a netip.Addr) Party { return n.at(address{a, c.Protocol, c.Port}, c.Last).Party }
		k.To, k.Verdict = cmp.Or(port(c.Local), port(netip.Addr{}), Others), NoBackend
		return k, true
	case tally.Policy:
		k.Verdict = Refused
	}
	switch {
	case peer.Party.Service != "" && slices.Contains(n.Local[sandbox].Networks, peer.Network):
		k.Source = model.ServiceSource(peer.Party.Service).String()
	case c.Peer.IsValid() && !peer.Fabric:
		k.Source = asAllowed(c.Peer).String()
	}
	return k, true
}
