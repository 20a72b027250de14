package state

import (
	"errors"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// widerValuesLevel is the level from which some older fields of a service take values that were refused before.
const widerValuesLevel = 4

// isWiderMount reports whether a mount needs widerValuesLevel.
func isWiderMount(m model.Mount) bool {
	return m.Unnamed() || m.Type == model.MountVolume && m.HasPlaceholder()
}

// CheckWiderValues refuses a spec that has a new kind of value in an old field, if the cluster's feature level is too
// low for it. Older managers would refuse such a value.
func (s *State) CheckWiderValues(spec model.ServiceSpec) *Rejection {
	what := ""
	switch {
	case s.Level() < model.IPConstraintLevel &&
		slices.ContainsFunc(spec.Task.Placement.Constraints, model.IsIPConstraint):
		return reject(FailedPrecondition, "%v",
			levelError("a constraint on node.ip", model.IPConstraintLevel, s.Level()))
	case s.Level() < model.IPv6SwitchLevel && spec.Task.SwitchesIPv6():
		return reject(FailedPrecondition, "%v",
			levelError("the sysctl disable_ipv6", model.IPv6SwitchLevel, s.Level()))
	case s.Level() < model.PrivatePortLevel && slices.ContainsFunc(spec.Ports, model.PortSpec.IsPrivate):
		return reject(FailedPrecondition, "%v", levelError("a private port", model.PrivatePortLevel, s.Level()))
	case s.Level() < model.OneFamilyLevel && slices.ContainsFunc(spec.Ports, model.PortSpec.IsOneFamily):
		return reject(FailedPrecondition, "%v", levelError(oneFamilyPort, model.OneFamilyLevel, s.Level()))
	case s.Level() >= widerValuesLevel:
		return nil
	case slices.ContainsFunc(spec.Ports, model.PortSpec.Floats):
		what = "a port on a floating address"
	case slices.ContainsFunc(spec.Task.Mounts, model.Mount.Unnamed):
		what = "an anonymous volume"
	case slices.ContainsFunc(spec.Task.Mounts, isWiderMount):
		what = "a placeholder in a volume"
	default:
		return nil
	}
	return reject(FailedPrecondition, "%v", levelError(what, widerValuesLevel, s.Level()))
}

// validateAtLevel validates a spec. Below widerValuesLevel it refuses what older managers refuse.
func (s *State) validateAtLevel(spec model.ServiceSpec) error {
	if r := s.CheckWiderValues(spec); r != nil {
		return errors.New(r.Message)
	}
	return spec.Validate()
}
