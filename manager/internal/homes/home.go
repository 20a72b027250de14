package homes

import (
	"fmt"
	"slices"
	"sync"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Home is the place for the next task of a slot. If Node and Undecided are empty, it may run on any node.
type Home struct {
	// Node has the data.
	Node swarmnet.NodeID
	// Undecided says why a person must choose one of Choices.
	Undecided string
	// Choices are the nodes that the task should prefer, because they have copies of its volumes.
	Choices []swarmnet.NodeID
	// Unheard is a node that has not reported its volumes yet. The other fields may change when it does.
	Unheard swarmnet.NodeID
}

// Finder finds homes in a state whose nodes do not change meanwhile.
type Finder struct {
	s       *state.State
	unheard func() swarmnet.NodeID
}

// In returns a Finder for a state.
func In(s *state.State) Finder {
	return Finder{s, sync.OnceValue(func() swarmnet.NodeID {
		for n := range s.Shared().Nodes() {
			if n.VolumesPending && n.Status.State != swarmnet.NodeDown {
				return n.ID
			}
		}
		return ""
	})}
}

// seeker is a task that looks for its data.
type seeker struct {
	Finder
	*swarmnet.Task
	slot swarmnet.Slot
	uses []swarmnet.VolumeUse
	job  bool
}

func (f Finder) seeker(t *swarmnet.Task) seeker {
	k := seeker{Finder: f, Task: t}
	k.slot, _ = f.s.Slot(t.Service, t.Slot)
	if v := f.s.Shared().Service(t.Service); v != nil && f.s.Level() >= swarmnet.VolumeLevel {
		k.uses, k.job = v.Spec.VolumesOn(*t, swarmnet.Node{}), v.Spec.Mode.IsJob()
	}
	return k
}

// Of returns the home of a task with a slot and data.
func (f Finder) Of(t *swarmnet.Task) (h Home) {
	k := f.seeker(t)
	if k.slot.Released && k.slot.Node != "" {
		return Home{Node: k.slot.Node}
	}
	first := ""
	if k.slot.Used && !k.job && t.Spec.Pinned() && k.hasOtherData() {
		h.Node, first = k.slot.Node, "its other data"
	}
	for _, u := range k.uses {
		if !u.Follows {
			continue
		}
		if !slices.Contains(k.slot.Writes, u.Name) || k.restored() {
			h.Unheard = f.unheard()
		}
		switch found := k.copiesFor(u); {
		case found == nil:
		case !settled(found):
			h.Undecided, h.Choices = f.diverged(found), append(h.Choices, nodesOf(byAge(found))...)
		case h.Node == "":
			h.Node, first = found[0].Node, "volume "+u.Name
		case h.Node != found[0].Node:
			h.Choices = append(h.Choices, h.Node, found[0].Node)
			h.Undecided = fmt.Sprintf("%s is on %s, but volume %s on %s",
				first, f.Name(h.Node), u.Name, f.Name(found[0].Node))
		}
	}
	switch {
	case h.Undecided != "":
		if h.Node != "" {
			h.Choices = append(h.Choices, h.Node)
		}
		h.Node = ""
	case h.Node == "" && k.slot.Node != "":
		h.Node = k.slot.Node
	case h.Node == "":
		h.Choices = k.existing()
	}
	return h
}

// hasOtherData reports whether the task writes to something on its node that it does not follow.
func (k seeker) hasOtherData() bool {
	return slices.ContainsFunc(k.uses, func(u swarmnet.VolumeUse) bool { return u.Writes && !u.Follows }) ||
		slices.ContainsFunc(k.Spec.Mounts, func(m swarmnet.Mount) bool {
			return m.Type == swarmnet.MountBind && !m.ReadOnly
		})
}

// restored reports whether the slot comes from a backup, and so may have moved since.
func (k seeker) restored() bool {
	c, _ := k.s.Cluster()
	return c.Recovery != nil && k.slot.Meta.Created < c.Recovery.Revision
}

// allowed reports whether the task's constraints allow the node of a copy.
func (k seeker) allowed(c *swarmnet.VolumeCopy) bool {
	n, member := k.s.Node(c.Node)
	return member && k.Spec.Placement.Matcher()(n)
}

// copiesFor narrows the latest copies of a volume down by what the slot has used, and by its constraints.
func (k seeker) copiesFor(u swarmnet.VolumeUse) copies {
	v := k.s.Shared()
	all := v.Copies(u.Name)
	here := func(c *swarmnet.VolumeCopy) bool { return c.Node == k.slot.Node }
	wrote := func(c *swarmnet.VolumeCopy) bool { return c.Writer == k.SlotName() && c.MayHaveData() }
	if own := where(all, here); own != nil && slices.Contains(k.slot.Writes, u.Name) {
		if !own[0].Outdated && !(own[0].Missing && k.slot.Used) {
			return own
		}
		// The volume was deleted, or the slot has moved since the backup that it was restored from.
		if found := latest(v, u.Name); settled(found) && wrote(found[0]) {
			return found
		}
		return where(all, func(c *swarmnet.VolumeCopy) bool { return c.MayHaveData() || here(c) })
	}
	found := latest(v, u.Name)
	if found == nil || settled(found) && k.allowed(found[0]) {
		return found
	}
	// Services on different nodes may each have their own volume of one name.
	usable := where(where(all, notOutdated), k.allowed)
	candidates := []copies{where(usable, wrote), where(where(found, notOutdated), k.allowed)}
	if !k.job && k.slot.Used && slices.Contains(k.slot.Reads, u.Name) {
		candidates = slices.Insert(candidates, 0, where(usable, here))
	}
	for _, c := range candidates {
		if len(c) == 1 {
			return c
		}
	}
	return found
}

// existing returns the nodes that already have a volume of the task. If a slot of the same name has written to some,
// only those count, so that the slots of a service that is deployed again return to their nodes.
func (k seeker) existing() []swarmnet.NodeID {
	var own, data, empty copies
	for _, u := range k.uses {
		for _, c := range k.s.Shared().Copies(u.Name) {
			switch {
			case c.Outdated || !u.Follows && (k.s.Shared().HasSlot(c) && c.Writer != k.SlotName() || !c.MayHaveData()):
			case c.Writer == k.SlotName():
				own = append(own, c)
			case c.MayHaveData():
				data = append(data, c)
			default:
				empty = append(empty, c)
			}
		}
	}
	for _, best := range []copies{own, data, empty} {
		if best != nil {
			return nodesOf(best)
		}
	}
	return nil
}

func nodesOf(all copies) (ids []swarmnet.NodeID) {
	for _, c := range all {
		ids = append(ids, c.Node)
	}
	return ids
}

// byAge returns copies with the last written one first.
func byAge(all copies) copies {
	return slices.SortedStableFunc(slices.Values(all), func(a, b *swarmnet.VolumeCopy) int {
		return b.Written.Compare(a.Written)
	})
}

// WithData returns the nodes that have data in a volume of a task.
func (f Finder) WithData(t *swarmnet.Task) (nodes []swarmnet.NodeID) {
	for _, u := range f.seeker(t).uses {
		nodes = append(nodes, nodesOf(where(f.s.Shared().Copies(u.Name), withData))...)
	}
	return nodes
}

// InUse reports whether a slot on a node writes to a volume that a task follows.
func (f Finder) InUse(t *swarmnet.Task, node swarmnet.NodeID) bool {
	return slices.ContainsFunc(f.seeker(t).uses, func(u swarmnet.VolumeUse) bool {
		c, _ := f.s.Volume(u.Name, node)
		return u.Follows && f.s.Shared().HasWriter(&c)
	})
}
