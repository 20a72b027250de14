package state

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// After a recovery, the state is a backup, and nodes may use addresses that were given out later. So each node reports
// its AddressUse, and the networks give out no address until the reports have arrived. Recovery.Nodes lists the nodes
// that have yet to report, and Recovery.Networks the networks that were in no report yet.

// recovery returns the cluster's last recovery, or the zero value.
func (s *State) recovery() model.Recovery {
	if c, _ := s.Cluster(); c.Recovery != nil {
		return *c.Recovery
	}
	return model.Recovery{}
}

// WantsReport reports whether a node has yet to send its AddressUse since the last recovery.
func (s *State) WantsReport(node model.NodeID) bool {
	return slices.Contains(s.recovery().Nodes, node)
}

// AwaitsReports returns the reason why a network gives out no address now, and the time at which that ends at the
// latest. why is empty if there is no such reason. Former managers are probably lost, so they are only awaited until
// another node has reported on the network. Nodes of older versions send no report.
func (s *State) AwaitsReports(n model.Network, now time.Time) (why string, until time.Time) {
	recovery := s.recovery()
	if !now.Before(recovery.Due) || n.Meta.Created >= recovery.Revision {
		return "", time.Time{}
	}
	inNoReportYet := slices.Contains(recovery.Networks, n.ID)
	var names []string
	for _, id := range recovery.Nodes {
		node, _ := s.Node(id)
		wasManager := slices.ContainsFunc(recovery.Former, func(f model.FormerManager) bool { return f.Node == id })
		sendsReports := node.Description.FeatureLevel >= model.SlotLevel
		if sendsReports && (!wasManager || inNoReportYet) {
			names = append(names, node.Name())
		}
	}
	if len(names) == 0 {
		return "", time.Time{}
	}
	slices.Sort(names)
	return fmt.Sprintf("after the recovery, network %s waits until %s for the addresses in use on %s: "+
		"start these nodes and tell them the manager, or remove lost ones with `swarmnet node rm`",
		n.Spec.Name, recovery.Due.UTC().Format(time.RFC3339), shortList(names)), recovery.Due
}

// isReadyOrDisconnected reports whether a node has a session, or may soon have one again.
func isReadyOrDisconnected(n model.Node) bool {
	return n.Status.State == model.NodeReady || n.Status.State == model.NodeDisconnected
}

// shortList joins the first few names, and counts the others. The text must be short, because each waiting task stores
// it.
func shortList(names []string) string {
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
	cluster, recovery := x.s.cluster.v, x.s.recovery()
	recovery.Nodes = without(recovery.Nodes, c.Node)
	for _, n := range c.Use.Networks {
		recovery.Networks = without(recovery.Networks, n.Network)
	}
	cluster.Recovery = &recovery
	put(x, cluster)

	for _, e := range c.Use.Endpoints {
		x.endOlderHolders(e)
	}
	for _, t := range c.Use.Sandboxes {
		for _, e := range c.Use.Endpoints {
			if e.Task == t.ID {
				x.reattachSandbox(c.Node, t, e)
			}
		}
	}
	for _, t := range c.Use.Running {
		x.adoptRunningTask(c.Node, t, c.Use)
	}
	// The node stops the tasks that the state lacks. They have their addresses until they have ended, which takes at
	// most Use.Grace. The usual reuse delay, AddressRest, follows.
	reusableAt := x.m.At.Add(cluster.Spec.AddressRest)
	for _, e := range c.Use.Endpoints {
		x.delayReuse(e.Network, addrsOf(e), reusableAt.Add(c.Use.Grace))
	}
	for _, n := range c.Use.Networks {
		x.delayReuse(n.Network, n.Addrs, reusableAt)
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

func addrsOf(e model.Endpoint) (out []netip.Addr) {
	for _, p := range e.Addrs {
		out = append(out, p.Addr())
	}
	return out
}

// endOlderHolders removes the endpoints from the backup that have an address of the newer endpoint e. They must have
// ended after the backup was made, because e has got their address.
func (x *tx) endOlderHolders(e model.Endpoint) {
	for _, a := range addrsOf(e) {
		holder, _ := x.s.index[byHolder].get(join(e.Network, addrKey(a)))
		id, isEndpoint := strings.CutPrefix(holder, holderEndpoint)
		it, ok := x.s.endpoints.get(id)
		if !isEndpoint || !ok || it.v.ID == e.ID {
			continue
		}
		old := it.v
		fromBackup := old.Meta.Created < x.s.recovery().Revision
		isOlder := old.Meta.CreatedAt.Before(e.Meta.CreatedAt)
		if !fromBackup || !isOlder {
			continue
		}
		switch t, _ := x.s.Task(old.Task); {
		case t.Standalone():
			x.detachSandbox(t, old.Network)
		case old.Service == "": // only this task was connected to the network
			x.disconnectTask(t, old.Network)
		default:
			t.Status = model.TaskStatus{
				State: model.TaskFailed, At: x.m.At, Err: "it has ended since the recovered state was saved",
			}
			x.endTask(t)
		}
	}
}

// reattachSandbox gives a sandbox the endpoint e and the names that its node has reported. If another holder has one of
// the addresses, it gets new ones. If its network is gone, it gets no endpoint.
func (x *tx) reattachSandbox(node model.NodeID, t model.Task, e model.Endpoint) {
	i := slices.IndexFunc(t.Networks, func(a model.NetworkAttachment) bool { return a.Network == e.Network })
	stored, known := x.s.Task(t.ID)
	if i < 0 || known && (!stored.Standalone() || stored.Node != node) {
		return
	}
	// If the backup has this endpoint with other addresses, remove it first, because CreateAttachment does not change
	// addresses.
	if it, ok := x.s.endpoints.get(string(e.ID)); ok && !slices.Equal(it.v.Addrs, e.Addrs) {
		x.detachSandbox(stored, e.Network)
	}
	// A sandbox has its own name in ServiceName. Rename replaces the names that it has in the backup.
	c := CreateAttachment{
		Sandbox: t.ID, Name: t.ServiceName, Hostname: t.Spec.Hostname, Node: node, Rename: true,
		Attachment: t.Networks[i],
	}
	if _, r := x.externalService(string(t.Member)); t.Member != "" && r == nil {
		c.Service = string(t.Member)
	}
	c.Attachment.Addrs = addrsOf(e)
	if c.apply(x) != nil {
		c.Attachment.Addrs, c.Attachment.MAC = nil, model.MAC{}
		if c.apply(x) != nil {
			return
		}
	}
	attached, _ := x.s.Task(t.ID)
	x.setSandboxStatus(attached, t.Status)
}

// delayReuse extends the reuse delay of those addresses that nobody holds to at least until. After it they are given
// out last. An address also loses its heir, the slot that could have it during the delay: see reusedelay.go.
func (x *tx) delayReuse(network model.NetworkID, addrs []netip.Addr, until time.Time) {
	for _, a := range addrs {
		key := join(network, addrKey(a))
		f, _ := x.s.freed.get(key)
		held := x.s.index[byHolder].has(key)
		reusableTooEarly := f.reusableAt < unixNano(until) || f.heir != ""
		if !held && reusableTooEarly {
			x.removeFreed(key)
			x.addFreed(key, freedAddr{reusableAt: max(f.reusableAt, unixNano(until)), revision: x.s.revision})
		}
	}
}
