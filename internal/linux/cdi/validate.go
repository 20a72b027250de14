package cdi

import (
	"errors"
	"slices"

	"tags.cncf.io/container-device-interface/pkg/cdi"
	"tags.cncf.io/container-device-interface/specs-go"
)

// The library has one validator for the process, and calls it before its own checks.
func init() { cdi.SetSpecValidator(noEmptyEntries{}) }

// noEmptyEntries refuses a file with null in a list, on which the library would panic. In YAML, a lone dash is null.
type noEmptyEntries struct{}

func (noEmptyEntries) Validate(s *specs.Spec) error {
	inDevice := func(d specs.Device) bool { return hasEmptyEntry(d.ContainerEdits) }
	if hasEmptyEntry(s.ContainerEdits) || slices.ContainsFunc(s.Devices, inDevice) {
		return errors.New("a list in containerEdits has an empty entry")
	}
	return nil
}

func hasEmptyEntry(e specs.ContainerEdits) bool {
	return slices.Contains(e.DeviceNodes, nil) || slices.Contains(e.NetDevices, nil) ||
		slices.Contains(e.Hooks, nil) || slices.Contains(e.Mounts, nil)
}
