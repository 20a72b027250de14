package controlapi

import (
	"strings"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// hostWarnings names the policies that a service's privileges defeat, and the devices that no node can give it.
func hostWarnings(v *state.State, s model.ServiceSpec) (warnings []string) {
	restricted := s.HasPolicy() || s.HasEgressPolicy()
	if restricted && s.Task.HostAccess().Privileged {
		warnings = append(warnings, "policies cannot confine service "+s.Name+": a privileged task controls its node")
	}
	if devices := s.Task.CDIDevices(); len(devices) > 0 && !offersDevices(v, s.Task) {
		warnings = append(warnings, "service "+s.Name+" waits for a node with "+strings.Join(devices, " and ")+
			": `swarmnet doctor` on a node lists its CDI devices")
	}
	return warnings
}

func offersDevices(v *state.State, t model.TaskSpec) bool {
	for n := range v.Shared().Nodes() {
		if n.HasDevicesOf(t) {
			return true
		}
	}
	return false
}
