package records

import (
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// WithStopped returns the records with the names of the node's containers that do not run. The assignments lack those
// that were never started, and the endpoints of the others.
func (r *Records) WithStopped(containers []model.SandboxSpec) *Records {
	out := &Records{zones: r.zones, stopped: map[model.NetworkID]*zone{}}
	for _, c := range containers {
		by := claimant{deployment: dnsnames.Deployment(c.Task.Labels)}
		for _, a := range c.Networks {
			z := r.zones[a.Network]
			if z == nil {
				continue
			}
			if out.stopped[a.Network] == nil {
				out.stopped[a.Network] = &zone{suffix: z.suffix, names: map[string]*entry{}}
			}
			out.stopped[a.Network].addStopped(by, c.Name, c.Task.Hostname)
			out.stopped[a.Network].addStopped(by, a.Aliases...)
		}
	}
	return out
}

// addStopped adds names without addresses.
func (z *zone) addStopped(by claimant, names ...string) {
	for _, name := range names {
		if name != "" {
			z.add(by, stoppedKey+name, false)
		}
	}
}
