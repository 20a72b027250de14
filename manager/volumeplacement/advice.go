package volumeplacement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// This file tells users how to end the wait of a task for its data. A move copies the volumes to another node. A
// release lets the slot start without them. Both take the slot's group along: the slots that share its volumes.
//
// A copy is the volume of one name on one node. For each volume, a task has a source. That has the one copy with its
// data (dataCopy), or several candidates, and the copy that the managers chose last (head).

// Name returns the name by which commands find a node. That is its short id if it was removed, or if another node has
// the same name.
func (f Finder) Name(id model.NodeID) string {
	if n, exists := f.state.Node(id); exists {
		if found, _ := f.state.FindNode(n.Name()); found.ID == id {
			return n.Name()
		}
	}
	return model.ShortID(id)
}

const removedPrefix = "the removed node "

// describeNode is Name for a sentence about data. It explains the id of a removed node, whose name the cluster has
// forgotten.
func (f Finder) describeNode(id model.NodeID) string {
	if _, exists := f.state.Node(id); !exists {
		return removedPrefix + f.Name(id)
	}
	return f.Name(id)
}

// describeCopies lists a few copies, the newest first, with their last writes.
func (f Finder) describeCopies(all copies) string {
	const maxListed = 4
	var parts []string
	for _, c := range newestFirst(all)[:min(len(all), maxListed)] {
		text := f.describeNode(c.Node)
		// A removed node never reports that the writer has ended, so "in use" would be wrong.
		if _, exists := f.state.Node(c.Node); !exists && c.Writing {
			parts = append(parts, text)
			continue
		}
		switch {
		case c.Lost():
			text += ", missing"
		case c.Writing:
			text += ", in use"
		case !c.HasData:
			text += ", empty"
		case !c.Written.IsZero():
			text += ", written " + c.Written.UTC().Format(time.RFC3339)
		}
		if c.Writer != "" && c.MayHaveData() {
			text += " by " + c.Writer
		}
		parts = append(parts, text)
	}
	if len(all) > maxListed {
		parts = append(parts, fmt.Sprintf("%d more", len(all)-maxListed))
	}
	return strings.Join(parts, "; ")
}

// slotNames lists the names of a few slots. It names a job once.
func slotNames(all []volumeTask) string {
	const maxListed = 8
	var names []string
	for _, vt := range all {
		if vt.isJob {
			names = append(names, vt.ServiceName)
		} else {
			names = append(names, vt.SlotName())
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxListed {
		names = append(names[:maxListed], fmt.Sprintf("%d more", len(names)-maxListed))
	}
	return strings.Join(names, ", ")
}

func (f Finder) describeDivergence(all copies) string {
	return fmt.Sprintf("%s differs between %s", f.DescribeVolume(all[0].Name), f.describeCopies(all))
}

// describeCandidates says why a person must choose among several copies of a volume, or accept an outdated one.
func (f Finder) describeCandidates(s source) string {
	if s.head == nil || !s.head.Outdated {
		return f.describeDivergence(s.candidates)
	}
	return fmt.Sprintf("%s has only an outdated copy, on %s; the current one was deleted, "+
		"or its host must join again", f.DescribeVolume(s.Name), f.describeCopies(s.candidates))
}

// Waiting returns the error for a task that waits for its data node or for a user's decision, with advice. nodeErr says
// what is wrong with loc.Node. It may be nil only if loc is Undecided.
func (f Finder) Waiting(t *model.Task, loc Home, nodeErr error) error {
	name := f.Name(loc.Node)
	why := fmt.Sprint(nodeErr)
	vt := f.volumeTaskOf(t)
	waitCause := model.CauseAwaitsUser.Of(t.SlotName())
	switch nodeCause := model.CauseOf(nodeErr); {
	case loc.Undecided != "": // a user must choose among several nodes
		why = loc.Undecided
		waitCause.Advice = vt.waitAdvice(loc)
	case nodeCause.Code == model.CauseConstraints: // only a user can resolve this, so it waits for a decision
		why = "its data is on node " + name + ", which does not meet the constraints"
		waitCause.Advice = vt.waitAdvice(loc)
	case nodeCause.Code == model.CauseVolumeLost:
		why += " on node " + name
		waitCause.Advice = f.LossAdvice(nodeCause.Subject, loc.Node)
		// If another node has an imported backup, a release to that node is better than an empty start.
		if node := f.ImportNode(t); node != "" {
			waitCause.Advice = "mount its disk; or " + vt.releaseAdvice(node)
		}
	case nodeCause.Code == model.CauseUnmounted:
		why = nodeCause.WithoutAdvice(why)
		waitCause.Code = model.CauseAwaitsNode
		waitCause.Advice = nodeCause.Advice
	case errors.Is(nodeErr, state.ErrSuspectedClone):
		why += " of " + f.state.Shared().Node(loc.Node).Original.String() // "it may be a clone of MACHINE"
		waitCause.Code = model.CauseAwaitsNode
		waitCause.Advice = "`swarmnet node confirm " + name + "` lets it start on the volumes of this machine"
	default:
		waitCause.Code = model.CauseAwaitsNode
		waitCause.Advice = vt.waitAdvice(loc)
	}
	what := "a decision"
	if waitCause.Code == model.CauseAwaitsNode {
		what = "its data on node " + name
	}
	return waitCause.Errorf("%s waits for %s (%s): %s", t.SlotName(), what, why, waitCause.Advice)
}

// LossAdvice says what to do about a copy that is gone.
func (f Finder) LossAdvice(name string, node model.NodeID) string {
	fix := "mount its disk, or import a backup"
	switch c, _ := f.state.Volume(name, node); {
	case f.state.Shared().Node(node) == nil:
		fix = "join that host again"
	case c.Restored: // the record is from a backup of the cluster, and the node has not confirmed it
		fix = "if it was moved after the cluster's backup, join its new host again"
	}
	for _, c := range f.state.Shared().Copies(name) {
		if c.Imported && c.HasData && !c.Current() {
			fix += "; or release its services to the imported copy on " + f.Name(c.Node)
			break
		}
	}
	return fmt.Sprintf("%s; or `swarmnet volume forget %s %s` lets it start empty", fix, name, f.Name(node))
}

// maxAdvisedGroup is the size of the largest group that gets exact advice, whose cost is quadratic in that size.
const maxAdvisedGroup = 24

// waitAdvice names the commands that end a wait. A move comes first, because it keeps the data. If a move is possible,
// it does not name a release that would take the data from other writers.
func (vt volumeTask) waitAdvice(loc Home) string {
	if vt.isGroupLargerThan(maxAdvisedGroup) {
		return fmt.Sprintf("`swarmnet volume move %s NODE` takes the data along, if its node is up; "+
			"`swarmnet service release --stop %s` lets all that share its volumes start empty elsewhere",
			vt.sources()[0].Name, vt.SlotName())
	}
	// The release goes to a node with an imported backup or other data of the task. Without one, it names no node.
	node := cmp.Or(vt.ImportNode(vt.Task), vt.alternativeNode(loc.Node))
	if i := slices.IndexFunc(loc.Choices, vt.allowsNode); loc.Undecided != "" && i >= 0 {
		node = loc.Choices[i]
	}
	switch moveText := vt.moveAdvice(loc); {
	case moveText == "":
		return vt.constraintAdvice(loc) + vt.releaseAdvice(node)
	case slices.ContainsFunc(vt.otherGroupMembers(), volumeTask.isWriter):
		return moveText
	default:
		return moveText + "; " + vt.releaseAdvice(node)
	}
}

// constraintAdvice returns the beginning of a sentence that releaseAdvice completes. It is "" unless constraints or
// devices are in the way.
func (vt volumeTask) constraintAdvice(loc Home) string {
	if n, exists := vt.state.Node(loc.Node); exists && vt.allowsNode(loc.Node) && !n.HasDevicesOf(vt.Spec) {
		return "to keep the data, let that node offer the device; or "
	}
	nodes := vt.nodesMatching(vt.allNodes(), vt.Spec)
	if len(vt.Spec.Placement.Constraints) > 0 && slices.Equal(nodes, []model.NodeID{loc.Node}) { // no other fits
		return "once its constraints allow another node, "
	}
	others := vt.otherGroupMembers()
	for _, m := range others {
		nodes = vt.nodesMatching(nodes, m.Spec)
	}
	if others != nil && nodes == nil { // no node suits the whole group
		return "to keep the data, let one node meet its constraints and those of " + slotNames(others) + "; or "
	}
	return ""
}

// moveAdvice returns a command that moves one of the task's volumes to a node that suits the task, or "". It advises a
// move only if all its other volumes can go there, too.
func (vt volumeTask) moveAdvice(loc Home) string {
	var data copies
	for _, s := range vt.sources() {
		unavailable := s.dataCopy != nil && (s.dataCopy.Lost() || !vt.isReady(s.dataCopy.Node))
		if s.candidates != nil || unavailable { // it is unclear which copy to move, or it cannot be read
			return ""
		}
		if s.dataCopy != nil {
			data = append(data, s.dataCopy)
		}
	}
	// Nodes that already have some of the data are tried first. Those with the data of its network namespace lead, as
	// in Apart. Otherwise the two could advise moving a volume back and forth.
	var peerData copies
	for _, m := range vt.namespacePeers() {
		peerData = append(peerData, m.dataCopies()...)
	}
	for _, id := range slices.Concat(nodesOf(peerData), nodesOf(data), vt.suitableNodes(vt.otherGroupMembers())) {
		toMove := filter(data, func(c *model.VolumeCopy) bool { return c.Node != id })
		if toMove == nil || id == loc.Node { // nothing would move, or it is the node on which the task cannot start
			continue
		}
		if vt.namespacePeers() != nil { // an owner and its sidecars must all end up on one node
			if advice := vt.namespaceMoveAdvice(id); advice != "" {
				return advice
			}
			continue
		}
		to := *vt.state.Shared().Node(id)
		cannotMove := func(c *model.VolumeCopy) bool {
			g, possible := vt.tryMove(c, to)
			return !possible || g.hasNamesakeOf(data)
		}
		canRunThere := vt.takesContainers(id) && vt.checkTaskMove(to, withoutForce) == nil
		if canRunThere && !slices.ContainsFunc(toMove, cannotMove) {
			return "`swarmnet volume move " + toMove[0].Name + " " + vt.Finder.Name(id) + "` takes the data along"
		}
	}
	return ""
}

// releaseAdvice returns the command that releases the slot, and its effect. node may be empty.
func (vt volumeTask) releaseAdvice(node model.NodeID) string {
	effect := " lets it start empty elsewhere"
	if node != "" {
		effect = " lets it start on the volumes of " + vt.Finder.Name(node)
		if vt.uses == nil {
			effect = " lets it start on the folders of " + vt.Finder.Name(node)
		}
		for _, s := range vt.sources() {
			if there, _ := vt.state.Volume(s.Name, node); !there.MayHaveData() {
				effect += ", with " + strings.TrimPrefix(volumename.In(vt.Spec, s.Name), "volume ") + " empty"
			}
		}
	}
	if carried := slices.Concat(vt.slotsCarriedTo(node), vt.folderSharersLeaving(node)); carried != nil {
		effect += ", together with " + slotNames(carried)
	}
	return vt.releaseCommand(node) + effect
}

// releaseCommand returns the command that releases the slot to a node, which may be empty. It has --stop if the release
// would stop a running task.
func (vt volumeTask) releaseCommand(node model.NodeID) string {
	flags := ""
	mayRun := func(m volumeTask) bool { return m.isWriter() && vt.isReady(m.slot.Node) }
	stopsSharer := takesTasks(vt.state.Shared().Node(vt.slot.Node)) && len(vt.folderSharersLeaving(node)) > 0
	if vt.hasLiveTask() || stopsSharer || slices.ContainsFunc(vt.slotsCarriedTo(node), mayRun) {
		flags = "--stop "
	}
	if node != "" {
		flags += "--node " + vt.Finder.Name(node) + " "
	}
	return "`swarmnet service release " + flags + vt.SlotName() + "`"
}

// alternativeNode returns another node with data of the task, if dataNode was removed or does not meet the task's
// constraints. Otherwise it returns "".
func (vt volumeTask) alternativeNode(dataNode model.NodeID) model.NodeID {
	if dataNode == "" || vt.allowsNode(dataNode) {
		return ""
	}
	// Only volumes whose data the task goes to (Follows) count. Of the others, each node has its own.
	for _, u := range vt.uses {
		withData := filter(vt.state.Shared().Copies(u.Name), mayHaveData)
		if found := filter(withData, vt.allowsNodeOf); found != nil && u.Follows {
			return newestFirst(found)[0].Node
		}
	}
	return ""
}
