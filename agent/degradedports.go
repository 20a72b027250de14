package agent

import (
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet/model"
)

// portReport is the state of the reports about ports that this node cannot publish.
type portReport struct {
	sending sync.Mutex // keeps an older report from overtaking a newer one

	mu       sync.Mutex
	shadowed []model.DegradedPort // services' ports that the node's own sandboxes use: see ingress.Shadowed
}

// Degraded returns the ports that this node cannot publish because other programs or its own sandboxes use them.
func (a *Agent) Degraded() []model.DegradedPort {
	unbound := a.parts.balancer.Degraded()
	a.ports.mu.Lock()
	defer a.ports.mu.Unlock()
	all := slices.Concat(unbound, a.ports.shadowed)
	slices.SortFunc(all, model.DegradedPort.Compare)
	return all
}

func (a *Agent) setShadowed(ports []model.DegradedPort) {
	a.ports.mu.Lock()
	changed := !slices.Equal(a.ports.shadowed, ports)
	a.ports.shadowed = ports
	a.ports.mu.Unlock()
	if changed {
		a.reportDegraded()
	}
}

// reportDegraded sends the result of Degraded to the managers.
func (a *Agent) reportDegraded() {
	a.ports.sending.Lock()
	defer a.ports.sending.Unlock()
	a.session.Degraded(a.Degraded())
}
