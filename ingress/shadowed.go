package ingress

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// Shadowed returns the ports of services that lead to one of the node's own sandboxes instead, ordered. The managers
// may give such a port to a service, because they do not know the ports of sandboxes. m is the mesh of set.
func Shadowed(set model.AssignmentSet, m Mesh) []model.DegradedPort {
	ofSandboxes := map[PortKey][]Port{} // by protocol and number
	for _, p := range m.Ports {
		if p.Service == "" {
			number := p.Key().number()
			ofSandboxes[number] = append(ofSandboxes[number], p)
		}
	}
	if len(ofSandboxes) == 0 {
		return nil
	}
	var out []model.DegradedPort
	check := func(ports []model.PortSpec, mode model.PublishMode) {
		for _, p := range ports {
			for _, q := range ofSandboxes[keyOf(p).number()] {
				takesItsPlace := q.Key() == keyOf(p) || p.HostRange().Contains(q.HostIP)
				if takesItsPlace && p.Mode == mode {
					out = append(out, model.DegradedPort{
						Protocol: p.Protocol, Published: p.Published, HostIP: q.HostIP,
						Why: fmt.Sprintf("port %d/%s is in use by container %s",
							p.Published, p.Protocol, set.Tasks[q.Task].Name()),
					})
				}
			}
		}
	}
	for _, s := range set.Services {
		if !s.Removing {
			check(s.Ports, model.PublishIngress)
		}
	}
	for _, t := range set.Tasks {
		if !t.Standalone() && t.Wanted() {
			check(t.Ports, model.PublishHost)
		}
	}
	slices.SortFunc(out, model.DegradedPort.Compare)
	return slices.Compact(out)
}
