package orchestrator

import (
	"iter"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// hasPortOnNoNode reports whether other programs hold a port of the service on all connected nodes that should publish
// it.
func (c *statusBuilder) hasPortOnNoNode(nodes iter.Seq[*model.Node]) bool {
	if len(c.Spec.Ports) == 0 {
		return false
	}
	var ready []*model.Node
	for n := range nodes {
		if n.Status.State == model.NodeReady {
			ready = append(ready, n)
		}
	}
	if !slices.ContainsFunc(ready, func(n *model.Node) bool { return len(n.Degraded) > 0 }) {
		return false
	}
	var hosts []*model.Node // of the tasks, which alone publish host-mode ports
	for _, t := range c.tasks {
		if n := c.node(t.Node); isUp(t) && n != nil && n.Status.State == model.NodeReady {
			hosts = append(hosts, n)
		}
	}
	return slices.ContainsFunc(c.Ports, func(p model.PortSpec) bool {
		publishers := ready
		if p.Mode == model.PublishHost {
			publishers = hosts
		}
		publishes := func(n *model.Node) bool { return !isHeldOn(n, p) }
		return len(publishers) > 0 && !slices.ContainsFunc(publishers, publishes)
	})
}

// isHeldOn reports whether another program has a port on a node. One that has only a loopback address, as 127.0.0.53,
// leaves the port its other addresses.
func isHeldOn(n *model.Node, p model.PortSpec) bool {
	return slices.ContainsFunc(n.Degraded, func(d model.DegradedPort) bool {
		return d.Is(p) && (!d.HostIP.IsLoopback() || d.HostIP == p.HostIP)
	})
}
