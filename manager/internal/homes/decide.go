package homes

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/manager/state"
)

// Decide returns the decision that a task needs to start on a node. It has no Volumes if the record is right already. If
// the node is not the task's home, the task takes its group along, and they all leave their data.
func (f Finder) Decide(t *swarmnet.Task, node swarmnet.NodeID) state.DecideVolumes {
	d := decision{f.seeker(t), state.DecideVolumes{Node: node}}
	if f.s.Decides() {
		for _, s := range d.k.sources() {
			d.add(s)
		}
	}
	return d.DecideVolumes
}

type decision struct {
	k seeker
	state.DecideVolumes
}

func (d *decision) add(s source) {
	switch {
	case s.head == nil, s.optional && d.k.holds(s.head):
		d.beginBranch(s.Name)
	case s.head.Current() && s.head.Node == d.Node:
	default:
		d.takeAlong(s)
	}
}

// beginBranch records the first use of the node's copy. If that is current already, the task joins its branch.
func (d *decision) beginBranch(name string) {
	switch there, _ := d.k.s.Volume(name, d.Node); {
	case there.Current():
	case len(d.k.s.Shared().Branch(name, "")) == 0:
		d.choose(name, "")
	default:
		d.choose(name, d.k.s.NewBranch(name, d.k.SlotName()))
	}
}

// takeAlong brings a volume's whole group to the node. If the group cannot go there, the task leaves it.
func (d *decision) takeAlong(s source) {
	g := d.k.groupOf(s.head, d.k.slot.ID)
	isEmpty := !d.k.holds(s.head)
	isFirstWriter := isEmpty && s.Writes
	switch {
	case !isFirstWriter && g.staysBehind(d.Node, s.Writes && !d.k.job):
		d.beginBranch(s.Name)
		return
	case isEmpty: // there is nothing to leave, and its readers follow the record
		d.choose(s.Name, s.head.Branch)
		return
	}
	for _, c := range where(g.volumes, (*swarmnet.VolumeCopy).Recorded) {
		d.choose(c.Name, c.Branch)
	}
	for _, m := range g.members {
		d.Carried = append(d.Carried, m.slot.ID)
	}
	slices.Sort(d.Carried)
	d.Carried = slices.Compact(d.Carried)
}

func (d *decision) choose(name, branch string) {
	if !slices.ContainsFunc(d.Volumes, func(v state.VolumeChoice) bool { return v.Name == name }) {
		d.Volumes = append(d.Volumes, state.VolumeChoice{Name: name, Branch: branch, After: d.k.s.LastDecision(name)})
	}
}

// Release completes a user's release with its decision, and returns lines that tell its consequences. The command is nil
// if the slot has already gone along with another one.
func (f Finder) Release(c state.ReleaseSlot) (_ state.Command, says []string, _ error) {
	service := f.s.Shared().Service(c.Service)
	if service == nil || !f.s.Decides() {
		return c, nil, nil
	}
	k := f.seeker(new(service.NextTask(c.Slot)))
	inPlace := c.Node == "" || c.Node == k.slot.Node
	if k.slot.Carried && inPlace && !c.Stop && k.runs() {
		return nil, []string{k.SlotName() + " has already gone to " + f.Name(k.slot.Node) + " with its group"}, nil
	}
	carried := k.carriedTo(c.Node)
	for _, m := range carried {
		if m.isWriter() && m.runs() && !c.Stop {
			return nil, nil, fmt.Errorf("%s shares volumes with %s, and still runs: add --stop to release both",
				m.SlotName(), k.SlotName())
		}
	}
	if carried != nil {
		says = append(says, k.SlotName()+" takes "+slotNames(carried)+" along, because they share volumes")
	}
	for _, m := range slices.Concat([]seeker{k}, carried) {
		if m.hasOtherData() && m.slot.Used && m.slot.Node != c.Node {
			says = append(says, "the bind mounts and per-node volumes of "+m.SlotName()+" stay on "+f.Name(m.slot.Node))
		}
	}
	if c.Node == "" {
		return c, append(says, k.leaving(carried)...), nil
	}
	c.Decision = new(f.Decide(k.Task, c.Node))
	return c, append(says, k.arriving(carried, c.Node)...), nil
}

// carriedTo returns the slots that a release to a node takes along. If node is empty, it is any that suits the task.
func (k seeker) carriedTo(node swarmnet.NodeID) []seeker {
	companions := k.companions()
	if companions == nil {
		return nil
	}
	nodes := []swarmnet.NodeID{node}
	if node == "" {
		nodes = k.suiting(k.allNodes(), k.Spec)
	}
	carried := map[string]bool{}
	for i := 0; i < len(nodes) && len(carried) < len(companions); i++ {
		for _, id := range k.Decide(k.Task, nodes[i]).Carried {
			carried[id] = true
		}
	}
	var out []seeker
	for _, m := range companions {
		if carried[m.slot.ID] {
			out = append(out, m)
		}
	}
	return out
}

// dataOf returns the copies with the data of the task and of other slots, or with what is left of it.
func (k seeker) dataOf(others []seeker) (out copies) {
	for _, m := range slices.Concat([]seeker{k}, others) {
		for _, s := range m.sources() {
			for _, c := range append(copies{s.data}, s.rivals...) {
				if c != nil && !slices.Contains(out, c) {
					out = append(out, c)
				}
			}
		}
	}
	return out
}

func (k seeker) leaving(carried []seeker) (lines []string) {
	for _, c := range k.dataOf(carried) {
		lines = append(lines, fmt.Sprintf("the data of volume %s stays on %s: on another node it starts empty, "+
			"or on an old copy if every node has one", c.Name, k.Finder.Name(c.Node)))
	}
	return lines
}

func (k seeker) arriving(carried []seeker, node swarmnet.NodeID) (lines []string) {
	for _, c := range k.dataOf(carried) {
		if there, _ := k.s.Volume(c.Name, node); c.Node != node {
			lines = append(lines, fmt.Sprintf("the data of volume %s stays on %s: the tasks get the copy on %s",
				c.Name, k.Finder.Name(c.Node), k.describe(copies{&there})))
		}
	}
	return lines
}
