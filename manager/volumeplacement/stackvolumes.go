package volumeplacement

import (
	"fmt"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
)

// The stacks shop and shop_a get one volume if they have the keys a_db and db. This file refuses the second stack, unless
// it mounts the volume already. A volume that is external, or whose name lacks its stack's prefix, is shared on purpose.

// CheckStackVolumes refuses a spec whose stack would begin to share a volume with another stack by accident.
func CheckStackVolumes(v *state.State, spec model.ServiceSpec) error {
	for _, m := range spec.Task.Mounts {
		if c := findStackClash(v, m); c.stack != "" && !c.isStored {
			return fmt.Errorf("volume %s belongs to stack %s, whose service %s mounts it: "+
				"rename the volume, or declare it external to share it", m.Source, c.stack, c.service)
		}
	}
	return nil
}

// StackVolumeWarnings names the volumes that the stack of a stored spec may share with another stack by accident.
func StackVolumeWarnings(v *state.State, spec model.ServiceSpec) (out []string) {
	for _, m := range spec.Task.Mounts {
		if c := findStackClash(v, m); c.stack != "" {
			out = append(out, fmt.Sprintf("stacks %s and %s share volume %s, because their keys give the same name: "+
				"rename the volume in one, or declare it external there", dnsnames.ScopeOfVolume(m), c.stack, m.Source))
		}
	}
	return out
}

// stackClash describes another stack's claim to the volume of a mount.
type stackClash struct {
	stack, service string // empty if there is none
	isStored       bool   // a service of the mount's own stack has the volume, too
}

func findStackClash(v *state.State, m model.Mount) (c stackClash) {
	own := dnsnames.ScopeOfVolume(m)
	if own == "" || !dnsnames.IsAmbiguous(m.Source) {
		return c
	}
	for s := range v.Shared().Services() { // ServicesByVolume lacks the volumes on servers
		for _, theirs := range s.Spec.Task.Mounts {
			switch stack := dnsnames.ScopeOfVolume(theirs); {
			case theirs.Source != m.Source || s.Removing:
			case stack == own || s.Spec.Labels[labelStack] == own:
				c.isStored = true
			case stack != "":
				c.stack, c.service = stack, s.Spec.Name
			}
		}
	}
	return c
}
