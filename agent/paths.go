package agent

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/agent/internal/pathloop"
	"github.com/swarmnet/swarmnet/internal/diagnose/metrics"
)

// paths sends packets that test the ways to other nodes and their tasks.
type paths interface {
	pathloop.Prober
	// Nudger notes the connections of published ports to tasks. It returns a function that nudges their clients, and
	// the sockets to peers in the sandboxes at some paths.
	Nudger(tasks, peers map[netip.Addr]bool) func(sandboxes []string) error
	// NudgeEntering nudges the clients of all connections to published ports, and returns their number.
	NudgeEntering() (int, error)
}

type kernelPaths struct{ pathloop.Kernel }

// CutOff returns the sorted names of the nodes that work although no gossip has reached them for some seconds.
func (a *Agent) CutOff() (names []string) { return a.paths.CutOff() }

// CollectPaths adds the metrics of the ways to other nodes.
func (a *Agent) CollectPaths(s *metrics.Scrape) { a.paths.Collect(s) }

// pathMTUChanged applies a new path MTU to the networks and reports it to the managers.
func (a *Agent) pathMTUChanged() {
	a.wakePlan()
	if device, err := a.parts.fabric.UnderlayMTU(); err == nil {
		a.describer.tellMTU(device)
	}
}
