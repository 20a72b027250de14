package stack

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/network/dnsnames"
)

// checkNames warns of the DNS names that a service of the files and another one will both claim. Only the deploy
// that creates a clash warns, because the clash remains after clients have changed to the full names.
func (p *Plan) checkNames() {
	var deployed []swarmnet.ServiceSpec
	for _, s := range p.cluster.services {
		deployed = append(deployed, p.forShow(s.Spec))
	}
	names := dnsnames.NewIndex(p.specsAfterDeploy()).Since(dnsnames.NewIndex(deployed))
	for _, s := range p.stack.Services {
		for _, warning := range slices.Concat(names.Hidden(&s.Spec), names.Shared(&s.Spec)) {
			p.warn(s.Place, "%s", warning)
		}
	}
}

// specsAfterDeploy returns the specs of all services that the cluster will have, with networks by their names.
func (p *Plan) specsAfterDeploy() (specs []swarmnet.ServiceSpec) {
	outdated := map[string]bool{}
	for _, s := range p.stack.Services {
		specs = append(specs, s.Spec)
		outdated[s.Spec.Name] = true
	}
	for _, s := range p.surplus.services {
		outdated[s.Spec.Name] = true
	}
	for _, s := range p.cluster.services {
		if !outdated[s.Spec.Name] {
			specs = append(specs, p.forShow(s.Spec))
		}
	}
	return specs
}
