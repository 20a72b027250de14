package agent

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/agent/pathloop"
	"github.com/swarmnet/swarmnet/internal/metrics"
)

// pathProber sends packets that test the data paths to other nodes, and nudges. A nudge is a TCP packet that makes a
// client notice that its connection is dead: see losttasks.go.
type pathProber interface {
	pathloop.Prober
	// Nudger returns a function that nudges the clients of lost tasks. tasks has their addresses, and peers also the
	// virtual IPs of their services. The function takes the network namespaces of the node's sandboxes.
	Nudger(tasks, peers map[netip.Addr]bool) func(sandboxes []string) error
	// NudgeEntering nudges the clients of all connections to published ports, and returns their number.
	NudgeEntering() (int, error)
}

// kernelPaths is the real pathProber. Its nudges are in losttasks.go.
type kernelPaths struct{ pathloop.Kernel }

// CutOff returns the sorted names of the nodes that gossip has not reached for some seconds, although they answer
// probes of the data path.
func (a *Agent) CutOff() (names []string) { return a.paths.CutOff() }

// CollectPaths adds the metrics of the paths to other nodes.
func (a *Agent) CollectPaths(s *metrics.Scrape) { a.paths.Collect(s) }

// pathMTUChanged applies a new path MTU to the networks. It also reports the node's MTU to the managers, which is the
// smaller of the path's and the device's.
func (a *Agent) pathMTUChanged() {
	a.wakePlan()
	if deviceMTU, err := a.parts.fabric.UnderlayMTU(); err == nil {
		a.describer.reportMTU(deviceMTU)
	}
}
