package ingress

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
)

// retiredPorts returns Mesh.Retired. Each item depends on one service alone, so SpliceMesh can patch it whichever
// service has the port now. UDP ports are left out, because their flows have no end to wait for.
func (b *meshBuilder) retiredPorts() (out []Port) {
	for id, s := range b.set.Services {
		if len(s.Retired) == 0 {
			continue
		}
		candidates := b.candidatesOf(changes.Owner{Service: id})
		draining := map[PortKey][]Backend{}
		for _, p := range s.Retired {
			if p.Protocol != model.UDP {
				draining[keyOf(p)] = appendAt(draining[keyOf(p)], candidates, p)
			}
		}
		for k, list := range draining {
			out = append(out, Port{
				Service: id, Protocol: k.Protocol, Published: k.Published, HostIP: k.HostIP, Family: k.Family,
				Draining: sortedBackends(list),
			})
		}
	}
	slices.SortFunc(out, compareRetired)
	return out
}

func compareRetired(a, b Port) int {
	return cmp.Or(comparePorts(a, b), cmp.Compare(a.Service, b.Service))
}
