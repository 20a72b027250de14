package state

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet"
)

// widerLevel is the level from which some older fields of a service take values that were refused before.
const widerLevel = 4

func isWiderMount(m swarmnet.Mount) bool {
	return m.Unnamed() || m.Type == swarmnet.MountVolume && m.HasPlaceholder()
}

// CheckWiderValues tells a user why a spec has to wait for the cluster's level. It is no part of a command.
func (s *State) CheckWiderValues(spec swarmnet.ServiceSpec) *Rejection {
	what := ""
	switch {
	case s.Level() >= widerLevel:
		return nil
	case slices.ContainsFunc(spec.Ports, swarmnet.PortSpec.Floats):
		what = "a port on a floating address"
	case slices.ContainsFunc(spec.Task.Mounts, swarmnet.Mount.Unnamed):
		what = "a volume without a name"
	case slices.ContainsFunc(spec.Task.Mounts, isWiderMount):
		what = "a placeholder in a volume"
	default:
		return nil
	}
	return reject(FailedPrecondition, "%v", needsLevel(what, widerLevel, s.Level()))
}

// validateAtLevel validates a spec. Below widerLevel it refuses in the words of older managers, because results are a
// part of the hash. Values that are still invalid stand in for the wider ones, so the checks keep their order.
func validateAtLevel(s swarmnet.ServiceSpec, level uint32) error {
	if level >= widerLevel {
		return s.Validate()
	}
	var words []string // pairs: those about a stand-in, and those about its value
	if i := slices.IndexFunc(s.Ports, swarmnet.PortSpec.Floats); i >= 0 {
		const rest = ": that takes mode=host"
		standIn := netip.IPv6Loopback()
		words = append(words, standIn.String()+rest, s.Ports[i].HostIP.String()+rest)
		s.Ports = slices.Clone(s.Ports)
		s.Ports[i].HostIP = standIn
	}
	if i := slices.IndexFunc(s.Task.Mounts, isWiderMount); i >= 0 {
		const standIn = "?wider"
		refusal := func(name string) string { return swarmnet.ValidateVolumeName(name).Error() }
		words = append(words, refusal(standIn), refusal(s.Task.Mounts[i].Source))
		s.Task.Mounts = slices.Clone(s.Task.Mounts)
		s.Task.Mounts[i].Source = standIn
	}
	err := s.Validate()
	if err == nil || words == nil {
		return err
	}
	return errors.New(strings.NewReplacer(words...).Replace(err.Error()))
}
