package state

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet"
)

// recovery returns the cluster's last recovery, or the zero value.
func (s *State) recovery() swarmnet.Recovery {
	if c, _ := s.Cluster(); c.Recovery != nil {
		return *c.Recovery
	}
	return swarmnet.Recovery{}
}

// WantsReport reports whether a node has yet to send its AddressUse since the last recovery.
func (s *State) WantsReport(node swarmnet.NodeID) bool {
	return slices.Contains(s.recovery().Nodes, node)
}

// AwaitsReports returns the reason why a network gives out no address now, and the time at which that ends at the
// latest. why is empty if there is no such reason. Former managers are probably lost, so they are only awaited until
// another node has reported on the network. Nodes of older versions send no report.
func (s *State) AwaitsReports(n swarmnet.Network, now time.Time) (why string, until time.Time) {
	r := s.recovery()
	if !now.Before(r.Due) || n.Meta.Created >= r.Revision {
		return "", time.Time{}
	}
	reported := !slices.Contains(r.Networks, n.ID)
	var names []string
	for _, id := range r.Nodes {
		node, _ := s.Node(id)
		former := slices.ContainsFunc(r.Former, func(f swarmnet.FormerManager) bool { return f.Node == id })
		if expected(node) && node.Description.FeatureLevel >= swarmnet.SlotLevel && !(former && reported) {
			names = append(names, node.Name())
		}
	}
	if len(names) == 0 {
		return "", time.Time{}
	}
	slices.Sort(names)
	return fmt.Sprintf("after the recovery, network %s waits until %s for the addresses in use on %s: "+
		"start these nodes and tell them the manager, or remove lost ones with `swarmnet node rm`",
		n.Spec.Name, r.Due.UTC().Format(time.RFC3339), fewOf(names)), r.Due
}

// expected reports whether a node has a session, or may soon have one again.
func expected(n swarmnet.Node) bool {
	return n.Status.State == swarmnet.NodeReady || n.Status.State == swarmnet.NodeDisconnected
}

// fewOf lists the first names, because each waiting task stores the text.
func fewOf(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

func (c ReportUse) apply(x *tx) *Rejection {
	if _, r := x.node(c.Node); r != nil || !x.s.WantsReport(c.Node) {
		return r
	}
	cluster, r := x.s.cluster.v, x.s.recovery()
	r.Nodes = without(r.Nodes, c.Node)
	for _, n := range c.Use.Networks {
		r.Networks = without(r.Networks, n.Network)
	}
	cluster.Recovery = &r
	put(x, cluster)

	for _, e := range c.Use.Endpoints {
		x.endOlderHolders(e)
	}
	for _, t := range c.Use.Sandboxes {
		for _, e := range c.Use.Endpoints {
			if e.Task == t.ID {
				x.attachAgain(c.Node, t, e)
			}
		}
	}
	for _, t := range c.Use.Running {
		x.keepRunning(c.Node, t, c.Use)
	}
	// The node stops the tasks that the state lacks. They have their addresses until they have ended.
	rested := x.m.At.Add(cluster.Spec.AddressRest)
	for _, e := range c.Use.Endpoints {
		x.restUnheld(e.Network, addrsOf(e), rested.Add(c.Use.Grace))
	}
	for _, n := range c.Use.Networks {
		x.restUnheld(n.Network, n.Addrs, rested)
	}
	return nil
}

// without returns a copy of list that lacks v, or nil if that is empty.
func without[T comparable](list []T, v T) (out []T) {
	for _, o := range list {
		if o != v {
			out = append(out, o)
		}
	}
	return out
}

func addrsOf(e swarmnet.Endpoint) (out []netip.Addr) {
	for _, p := range e.Addrs {
		out = append(out, p.Addr())
	}
	return out
}

// endOlderHolders removes the endpoints of the copy that have an address of the younger endpoint e. They must have
// ended after the copy was made, because e has got their address.
func (x *tx) endOlderHolders(e swarmnet.Endpoint) {
	for _, a := range addrsOf(e) {
		holder, _ := x.s.index[byHolder].get(join(e.Network, addrKey(a)))
		id, isEndpoint := strings.CutPrefix(holder, holdEndpoint)
		it, ok := x.s.endpoints.get(id)
		if !isEndpoint || !ok || it.v.ID == e.ID {
			continue
		}
		old := it.v
		if old.Meta.Created >= x.s.recovery().Revision || !old.Meta.CreatedAt.Before(e.Meta.CreatedAt) {
			continue
		}
		switch t, _ := x.s.Task(old.Task); {
		case t.Standalone():
			x.detach(t, old.Network)
		case old.Service == "": // only this task was connected to the network
			x.disconnect(t, old.Network)
		default:
			t.Status = swarmnet.TaskStatus{
				State: swarmnet.TaskFailed, At: x.m.At, Err: "it has ended since the recovered state was saved",
			}
			x.endTask(t)
		}
	}
}

// attachAgain gives a sandbox the endpoint e and the names that its node has reported. If another holder has one of
// the addresses, it gets new ones. If its network is gone, it gets no endpoint.
func (x *tx) attachAgain(node swarmnet.NodeID, t swarmnet.Task, e swarmnet.Endpoint) {
	i := slices.IndexFunc(t.Networks, func(a swarmnet.NetworkAttachment) bool { return a.Network == e.Network })
	was, known := x.s.Task(t.ID)
	if i < 0 || known && (!was.Standalone() || was.Node != node) {
		return
	}
	if it, ok := x.s.endpoints.get(string(e.ID)); ok && !slices.Equal(it.v.Addrs, e.Addrs) {
		x.detach(was, e.Network)
	}
	c := CreateAttachment{
		Sandbox: t.ID, Name: t.ServiceName, Hostname: t.Spec.Hostname, Node: node, Rename: true,
		Attachment: t.Networks[i],
	}
	if _, r := x.external(string(t.Member)); t.Member != "" && r == nil {
		c.Service = string(t.Member)
	}
	c.Attachment.Addrs = addrsOf(e)
	if c.apply(x) != nil {
		c.Attachment.Addrs, c.Attachment.MAC = nil, swarmnet.MAC{}
		if c.apply(x) != nil {
			return
		}
	}
	attached, _ := x.s.Task(t.ID)
	x.report(attached, t.Status)
}

// restUnheld lets the addresses that nobody holds rest at least until a time, for everybody. After that they are given
// out last.
func (x *tx) restUnheld(network swarmnet.NetworkID, addrs []netip.Addr, until time.Time) {
	for _, a := range addrs {
		key := join(network, addrKey(a))
		if f, _ := x.s.freed.get(key); !x.s.index[byHolder].has(key) && (f.due < unixNano(until) || f.heir != "") {
			x.forget(key)
			x.remember(key, freed{due: max(f.due, unixNano(until)), revision: x.s.revision})
		}
	}
}
