package agent

import (
	"errors"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// passDurations has the durations of the passes over each part of the kernel state.
type passDurations struct{ networks, ports, firewall, sandboxes metrics.Histogram }

// Ready returns nil if the node follows its managers and has applied its networks and published ports. Otherwise it
// returns the reason. The failure of a single sandbox does not count.
func (a *Agent) Ready() error {
	for _, f := range a.Failures() {
		if f.Part == model.PartNetworks || f.Part == model.PartPorts {
			return errors.New(f.String())
		}
	}
	switch {
	case !a.inCluster(): // it has no managers to follow
	case !hasManager(a.session):
		return errors.New("this node has no session with a manager")
	case a.fabricLoop.Status().Applied == 0 || a.meshLoop.Status().Applied == 0: // no pass has succeeded
		return errors.New("this node has not applied its networks and published ports yet")
	}
	return nil
}

func hasManager(s *session.Session) bool {
	r := s.Read()
	return r.Live && r.Manager != ""
}

// Collect adds the metrics of this node.
func (a *Agent) Collect(s *metrics.Scrape) {
	s.Add(metrics.DriftRepaired, float64(a.Repaired()))
	s.Add(metrics.PortsDegraded, float64(len(a.Degraded())))
	if mtu := a.paths.MTU(); mtu > 0 {
		s.Add(metrics.PathMTU, float64(mtu))
	}
	if a.inCluster() {
		s.AddBool(metrics.AgentConnected, hasManager(a.session))
		a.collectGossip(s)
		a.collectFloating(s)
	}
	queries := a.parts.resolver.Stats()
	s.Add(metrics.DNSQueries, float64(queries.Local), "local")
	s.Add(metrics.DNSQueries, float64(queries.Forwarded), "forwarded")
	s.Add(metrics.DNSQueries, float64(queries.Failed), "failed")
	s.Add(metrics.DNSQueries, float64(queries.Refused), "refused")
	s.Add(metrics.DNSQueries, float64(queries.Malformed), "malformed")
	a.collectPasses(s)
	a.collectSandboxes(s)
	a.collectConntrack(s)
	a.parts.flows.Collect(s)
	if err := a.collectDrops(s); err != nil { // a node without networks has no fabric
		a.cfg.Logger.Debug("cannot count dropped packets", "err", err)
	}
}

func (a *Agent) collectGossip(s *metrics.Scrape) {
	set, view, count := a.Assigned(), a.parts.gossip.View(), map[gossip.Liveness]float64{}
	for id := range set.Nodes {
		if id != set.Self {
			count[view.Nodes[id]]++
		}
	}
	s.Add(metrics.GossipMembers, count[gossip.Alive], "alive")
	s.Add(metrics.GossipMembers, count[gossip.Suspect], "suspect")
	s.Add(metrics.GossipMembers, count[gossip.Dead], "dead")
	s.Add(metrics.GossipMembers, count[gossip.LivenessUnknown], "unknown")
	s.AddBool(metrics.GossipTablesFollowed, set.TablesRevision != 0)
	s.Add(metrics.GossipTablesApplied, float64(a.tables.applied.Load()))
}

func (a *Agent) collectPasses(s *metrics.Scrape) {
	add := func(part string, durations *metrics.Histogram, failures int) {
		s.AddHistogram(metrics.ReconcileDuration, durations, part)
		s.Add(metrics.ReconcileFailures, float64(failures), part)
	}
	add("networks", &a.passDurations.networks, a.fabricLoop.Status().Failures)
	add("ports", &a.passDurations.ports, a.meshLoop.Status().Failures)
	add("firewall", &a.passDurations.firewall, a.firewallLoop.Status().Failures)
	failures := 0
	for _, n := range a.runners.Networks() {
		if n.Loop != nil {
			failures += n.Loop.Status().Failures
		}
	}
	add("sandboxes", &a.passDurations.sandboxes, failures)
}

// collectSandboxes counts the standalone containers and the services' tasks together, by state.
func (a *Agent) collectSandboxes(s *metrics.Scrape) {
	count := map[model.SandboxState]float64{}
	for _, sb := range a.Sandboxes() {
		count[sb.State]++
	}
	for _, sb := range a.Tasks() {
		count[sb.State]++
	}
	for state := range model.SandboxExited + 1 { // all states
		s.Add(metrics.Sandboxes, count[state], state.String())
	}
}

func (a *Agent) collectConntrack(s *metrics.Scrape) {
	for _, ns := range []struct{ label, path string }{{"host", hostNetns}, {"fabric", a.cfg.fabricFile()}} {
		c, err := nl.Open(ns.path)
		if err != nil { // a node without networks has no fabric
			continue
		}
		entries, limit := c.CountFlows()
		if drops, err := c.FlowDrops(); err == nil {
			s.Add(metrics.ConntrackDropped, float64(drops.Dropped), ns.label)
		}
		c.Close()
		s.Add(metrics.ConntrackEntries, float64(entries), ns.label)
		if ns.path == hostNetns && limit > 0 {
			s.Add(metrics.ConntrackLimit, float64(limit))
		}
	}
}

func (a *Agent) collectDrops(s *metrics.Scrape) error {
	fabric, err := nl.Open(a.cfg.fabricFile())
	if err != nil {
		return err
	}
	defer fabric.Close()
	links, err := fabric.Drops()
	if err != nil {
		return err
	}
	localState, _ := a.readLocalState()
	byName := map[string]nl.Drops{} // a network of the node and one of the cluster may have the same name
	for _, n := range local.Merge(a.Assigned(), localState).Networks {
		for _, link := range overlay.DeviceNames(n.VNI) {
			if d, ok := links[link]; ok && n.Allocated() {
				sum := byName[n.Spec.Name]
				byName[n.Spec.Name] = nl.Drops{Receive: sum.Receive + d.Receive, Transmit: sum.Transmit + d.Transmit}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s.Add(metrics.PacketsDropped, float64(byName[name].Receive), name, "receive")
		s.Add(metrics.PacketsDropped, float64(byName[name].Transmit), name, "transmit")
	}
	return nil
}
