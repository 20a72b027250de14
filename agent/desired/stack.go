package desired

import (
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

// Stack describes the network stack of a task. The zero value is a separate stack.
type Stack struct {
	Mode model.NetworkMode
	// Owner is the sandbox with the shared stack in model.ModeShared. OwnerUp means that the stack exists, and
	// OwnerDown that it will not exist soon.
	Owner              model.TaskID
	OwnerUp, OwnerDown bool
	// Interfaces has the names of the interfaces by network. A sandbox keeps them when others are added or removed.
	Interfaces map[model.NetworkID]string
	// Wishes describes the interfaces that drivers create themselves, by network. Awaits means that one of them does
	// not exist yet, so its addresses are unknown.
	Wishes map[model.NetworkID]driver.Wish
	Awaits bool
	// Lent means that the task has ended but other sandboxes still use its stack, which therefore stays.
	Lent bool
	// Adoption is set if another program makes the namespace. While Unmounted is set, it cannot be used yet.
	Adoption  *model.Adoption
	Unmounted bool
	// These are as in model.SandboxSpec.
	Links        []string
	DeviceRules  []string
	TmpfsOptions map[string]string
	// Follows is the task of a service with which this one ends. OwnerDown then means that it is no longer assigned.
	Follows model.TaskID
	// Sidecars are the tasks of services that share this stack, ordered by id.
	Sidecars []model.TaskID
}

// Own reports whether the task has a separate network namespace.
func (s Stack) Own() bool { return s.Mode == model.ModeNetworks || s.Mode == model.ModeNone }

// withSidecars adds the stacks that depend on the tasks of services.
func (l Local) withSidecars(set model.AssignmentSet) Local {
	stacks := map[model.TaskID]Stack{}
	maps.Copy(stacks, l.Stacks)
	for id := range set.Tasks {
		if owner := set.Tasks[id].Owner; owner != "" {
			stacks[id] = Stack{Mode: model.ModeShared, Owner: owner, Follows: owner}
			sidecars := append(stacks[owner].Sidecars, id)
			slices.Sort(sidecars)
			stacks[owner] = Stack{Sidecars: sidecars}
		}
	}
	for id, s := range stacks {
		if s.Follows != "" {
			t, assigned := set.Tasks[s.Follows]
			s.OwnerUp = assigned && !t.Status.State.Terminal()
			s.OwnerDown = !s.OwnerUp
			stacks[id] = s
		}
	}
	if len(stacks) > 0 {
		l.Stacks = stacks
	}
	return l
}
