package stack

import (
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
)

// planSidecars stores each sidecar right after its owner. It does not wait for more, because the nodes do that, and
// because the owner's ports may need the sidecar.
func (p *Plan) planSidecars() {
	for _, s := range p.services {
		name := s.Spec.Task.SidecarOf()
		if p.specInFiles(name) == nil { // a kept owner need not be in the files
			continue
		}
		owner := only(p.services, func(o *service) bool { return o.Spec.Name == name })[0]
		if owner.follows(s, map[*service]bool{}) {
			p.refuse(owner.At("depends_on"), "its sidecar %s starts after it: remove that dependency", s.Spec.Name)
			continue
		}
		s.needs = slices.DeleteFunc(s.needs, func(n need) bool { return n.on == owner })
		s.needs = append(s.needs, need{Need: compose.Need{Service: name}, on: owner, frees: true})
	}
	pruned := func(name string) bool {
		return slices.ContainsFunc(p.surplus.services, func(s ops.Service) bool { return s.Spec.Name == name })
	}
	for _, s := range p.cluster.services {
		if owner := s.Spec.Task.SidecarOf(); pruned(owner) && !pruned(s.Spec.Name) {
			p.refuse(compose.Place{File: "--prune"}, "service %s has a sidecar: run `swarmnet service rm %s` first",
				owner, s.Spec.Name)
		}
	}
}

// sidecarsFirst returns the two rounds in which services can be removed.
func sidecarsFirst(all []ops.Service) [][]ops.Service {
	isSidecar := func(s ops.Service) bool { return s.Spec.Task.SidecarOf() != "" }
	return [][]ops.Service{only(all, isSidecar), slices.DeleteFunc(slices.Clone(all), isSidecar)}
}
