package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A network's packets only take another way, into the tunnel or out of it, when every node has tested that way. The
// nodes learn from SwitchRevision that a test is due, and answer with a model.SwitchReport.

// awaitsSwitch reports whether the nodes accept both kinds of a network's packets, and still send the former kind.
func (s *State) awaitsSwitch(n model.Network) bool {
	return n.Switching && n.Encrypted != s.ShouldEncrypt(n)
}

// SwitchRevision returns model.ClusterView.SwitchRevision.
func (s *State) SwitchRevision() (revision uint64) {
	for id := range s.index[byEncrypted].prefix("") {
		if n, _ := s.Network(model.NetworkID(id)); s.awaitsSwitch(n) {
			revision = max(revision, n.Meta.Updated)
		}
	}
	return revision
}

// SwitchAwaits returns what keeps a network's packets from taking their new way, or "". A node that is down counts
// only while a task serves there.
func (s *State) SwitchAwaits(n model.Network) string {
	if !s.awaitsSwitch(n) {
		return ""
	}
	if names := s.servingWithoutDaemon(n); len(names) > 0 {
		return fmt.Sprintf("the daemon of node %s, whose tasks still serve and would be cut off: start it, switch that "+
			"host off, or give the node up with `swarmnet node rm %s`", shortList(names), names[0])
	}
	spec := s.cluster.v.Spec
	toTunnel := !n.Encrypted
	port := spec.DataPathPort
	if toTunnel {
		port = spec.Encryption.WithDefaults().Port
	}
	var untested []string
	cutFrom := map[string][]string{} // by node name; either end may be at fault, so each pair is listed for both
	for node := range s.Shared().Nodes() {
		report := node.SwitchReport
		silent := report.OnlyTunnel
		if toTunnel {
			silent = report.NoTunnel
		}
		whyUnable := whyCannotEncrypt(*node)
		switch {
		case !isReadyOrDisconnected(*node):
		case whyUnable != "" && toTunnel:
			return "node " + node.Name() + ": " + whyUnable
		case whyUnable != "": // it is not on the network
		case report.Revision < n.Meta.Updated:
			untested = append(untested, node.Name())
		default:
			for _, peer := range silent {
				cutFrom[peer] = append(cutFrom[peer], node.Name())
				cutFrom[node.Name()] = append(cutFrom[node.Name()], peer)
			}
		}
	}
	switch name, peers := mostCutOff(cutFrom); {
	case len(peers) > 0:
		return fmt.Sprintf("UDP port %d to open between node %s and %s", port, name, shortList(peers))
	case len(untested) > 0:
		slices.Sort(untested)
		return fmt.Sprintf("nodes %s to test UDP port %d", shortList(untested), port)
	}
	return ""
}

// servingWithoutDaemon returns the sorted names of the nodes that are down, but answer on the data path, and had a
// running task on a network. They cannot follow a switch.
func (s *State) servingWithoutDaemon(n model.Network) (names []string) {
	view := s.Shared()
	answering := view.AnsweringNodes()
	if len(answering) == 0 {
		return nil
	}
	for e := range s.EndpointsByNetwork(n.ID) {
		t := view.Task(e.Task)
		if t == nil || t.Status.State != model.TaskRunning || !view.Lost(t) {
			continue
		}
		if name := view.Node(t.Node).Name(); answering[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// mostCutOff returns the node that is cut from the most others, and these in order.
func mostCutOff(cutFrom map[string][]string) (name string, peers []string) {
	for _, node := range slices.Sorted(maps.Keys(cutFrom)) {
		if others := slices.Compact(slices.Sorted(slices.Values(cutFrom[node]))); len(others) > len(peers) {
			name, peers = node, others
		}
	}
	return name, peers
}
