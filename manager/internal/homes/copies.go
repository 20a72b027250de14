// Package homes finds the node with a task's data. The scheduler, the protection of volumes, warnings and doctor all
// use its answers, so they agree. It is pure.
package homes

import (
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

type copies = []*swarmnet.VolumeCopy

func where(all copies, is func(*swarmnet.VolumeCopy) bool) (out copies) {
	for _, c := range all {
		if is(c) {
			out = append(out, c)
		}
	}
	return out
}

func withData(c *swarmnet.VolumeCopy) bool    { return c.MayHaveData() }
func notOutdated(c *swarmnet.VolumeCopy) bool { return !c.Outdated }

// settled reports whether a result of latest leaves no choice to a person.
func settled(latest copies) bool { return len(latest) == 1 && !latest[0].Outdated }

// spreader returns a service that keeps a volume of this name on each of its nodes, or nil.
func spreader(v state.Shared, name string, writing bool) *swarmnet.Service {
	writes := swarmnet.VolumeUse{Name: name, Writes: true}
	for s := range v.ServicesByVolume(name) {
		if s.Spec.SpreadsVolumes() && (!writing || slices.Contains(s.Spec.Task.LocalVolumes(), writes)) {
			return s
		}
	}
	return nil
}

// latest returns the copies that may have the latest data of a volume. It returns none if any node is as good as
// another.
func latest(v state.Shared, name string) copies {
	all := v.Copies(name)
	chosen := where(all, func(c *swarmnet.VolumeCopy) bool { return c.Generation != 0 && !c.Outdated })
	held, data := where(chosen, v.HasWriter), where(all, withData)
	current := where(data, notOutdated)
	exists := func(c *swarmnet.VolumeCopy) bool { return !c.Missing }
	switch {
	case held != nil && (current == nil || slices.ContainsFunc(held, exists)):
		return held
	case data == nil && spreader(v, name, false) == nil:
		return where(where(all, v.HasSlot), notOutdated) // services that share a new volume land together
	case len(data) > 1 && spreader(v, name, true) != nil:
		return where(chosen, withData) // the times of a volume that is written on each node say nothing
	}
	return where(data, func(c *swarmnet.VolumeCopy) bool {
		return !slices.ContainsFunc(current, func(o *swarmnet.VolumeCopy) bool {
			if c.Outdated {
				return o.Writing || !o.Written.Before(c.Written)
			}
			return o != c && o.Supersedes(c.VolumeReport) && !c.Supersedes(o.VolumeReport)
		})
	})
}

// Condition is the relation of a copy to the others.
type Condition string

// These are the conditions.
const (
	Empty    Condition = "empty"
	Current  Condition = "current"
	Outdated Condition = "outdated"
	Diverged Condition = "diverged" // it is unclear which copy is current
	PerNode  Condition = "per-node" // a service keeps one on each of its nodes
)

// Conditions returns the condition of a volume on each node that has it.
func Conditions(s *state.State, name string) map[swarmnet.NodeID]Condition {
	v := s.Shared()
	out, last, spread := map[swarmnet.NodeID]Condition{}, latest(v, name), spreader(v, name, false) != nil
	for _, c := range v.Copies(name) {
		switch is := slices.Contains(last, c); {
		case !c.MayHaveData() && !c.Writing:
			out[c.Node] = Empty
		case spread && (c.Generation == 0 || !is):
			out[c.Node] = PerNode
		case is && len(last) > 1:
			out[c.Node] = Diverged
		case (is || last == nil) && !c.Outdated:
			out[c.Node] = Current
		default:
			out[c.Node] = Outdated
		}
	}
	return out
}
