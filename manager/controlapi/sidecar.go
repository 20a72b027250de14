package controlapi

import (
	"fmt"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// resolveNetworkMode completes the spec of a service without networks of its own. old is nil for a new service.
func resolveNetworkMode(v *state.State, spec, old *model.ServiceSpec) error {
	if err := spec.TakeNetworkMode(); err != nil || spec.Task.SidecarOf() == "" {
		return err
	}
	owner, exists := v.ServiceByName(spec.Task.SidecarOf())
	if !exists {
		return nil // the state refuses it
	}
	joins := old == nil || old.Task.NetworkMode != spec.Task.NetworkMode
	isDefault := joins && spec.Replicas <= 1
	unchanged := old != nil && spec.Replicas == old.Replicas
	if spec.Replicas != owner.Spec.Replicas && !isDefault && !unchanged {
		return fmt.Errorf("a sidecar has one task for each task of %s: scale that service", owner.Spec.Name)
	}
	if old == nil && spec.Mode == model.Replicated && owner.Spec.Mode == model.Global {
		spec.Mode = model.Global
	}
	if spec.Mode == owner.Spec.Mode {
		spec.Replicas = owner.Spec.Replicas
	}
	return nil
}
