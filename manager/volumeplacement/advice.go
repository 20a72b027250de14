package volumeplacement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// This file has the words for advice, and the nodes that are worth a trial. It predicts nothing: package scheduler tries
// each command on a draft before it advises it.
//
// A copy is the volume of one name on one node. For each volume, a task has a source. That has the one copy with its
// data (dataCopy), or several candidates, and the copy that the managers chose last (head).

// Adviser finds commands for a user by trying them. scheduler.Adviser implements it.
type Adviser interface {
	// Undecided returns the message of a task whose location is Undecided, with advice.
	Undecided(t *model.Task, loc Home) string
	// Gather returns the commands after which the slots of some tasks run on a node, or the reason why they would not.
	Gather(tasks []*model.Task, node model.NodeID) (commands []string, _ error)
}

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

// LossAdvice says what to do about a copy that is gone.
func (f Finder) LossAdvice(name string, node model.NodeID) string {
	return fmt.Sprintf("%s; or `swarmnet volume forget %s %s` lets it start empty",
		f.RecoveryAdvice(name, node), name, f.Name(node))
}

// RecoveryAdvice says how the data of a copy that is gone may return.
func (f Finder) RecoveryAdvice(name string, node model.NodeID) string {
	fix := "mount its disk, or import a backup"
	switch c, _ := f.state.Volume(name, node); {
	case f.state.Shared().Node(node) == nil:
		fix = "join that host again"
	case c.Restored: // the record is from a backup of the cluster, and the node has not confirmed it
		fix = "if it was moved after the cluster's backup, join its new host again"
	}
	for _, c := range f.state.Shared().Copies(name) {
		if c.Imported && c.HasData && !c.Current() {
			return fix + "; or release its services to the imported copy on " + f.Name(c.Node)
		}
	}
	return fix
}

// KeepDataAdvice says what a user must change before a move is possible, if constraints or devices are in the way.
// Otherwise it returns "".
func (f Finder) KeepDataAdvice(t *model.Task, dataNode model.NodeID) string {
	vt := f.volumeTaskOf(t)
	if n, exists := f.state.Node(dataNode); exists && vt.allowsNode(dataNode) && !n.HasDevicesOf(t.Spec) {
		return "to keep the data, let that node offer the device"
	}
	nodes := f.nodesMatching(f.allNodes(), t.Spec)
	others := vt.otherGroupMembers()
	for _, m := range others {
		nodes = f.nodesMatching(nodes, m.Spec)
	}
	if others != nil && nodes == nil { // no node suits the whole group
		return "to keep the data, let one node meet its constraints and those of " + slotNames(others)
	}
	return ""
}

// SuitableNodes returns the nodes that meet a task's constraints. Those that suit the most slots of its group come
// first.
func (f Finder) SuitableNodes(t *model.Task) []model.NodeID {
	vt := f.volumeTaskOf(t)
	return vt.suitableNodes(vt.otherGroupMembers())
}

// SharesWithWriter reports whether another slot of a task's group writes to volumes.
func (f Finder) SharesWithWriter(t *model.Task) bool {
	return slices.ContainsFunc(f.volumeTaskOf(t).otherGroupMembers(), volumeTask.isWriter)
}

// DataToMove returns the copies with a task's data, and then those of the slots that share its network namespace.
// It returns nil if one of them cannot be read, or if a user must choose among several.
func (f Finder) DataToMove(t *model.Task) (data []*model.VolumeCopy) {
	vt := f.volumeTaskOf(t)
	for _, m := range slices.Insert(vt.namespacePeers(), 0, vt) {
		for _, s := range m.sources() {
			switch {
			case s.candidates != nil, s.dataCopy != nil && (s.dataCopy.Lost() || !f.isReady(s.dataCopy.Node)):
				return nil
			case s.dataCopy != nil:
				data = append(data, s.dataCopy)
			}
		}
	}
	return data
}

// NodesWithOtherData returns the nodes to which a release would give a task some data, the best first. loc says where
// the task waits.
func (f Finder) NodesWithOtherData(t *model.Task, loc Home) []model.NodeID {
	vt := f.volumeTaskOf(t)
	// After an update of the mounts, the data of a slot's next task may be on other nodes than its lost task.
	nodes := slices.Concat(loc.Choices, []model.NodeID{f.ImportNode(t)}, nodesOf(newestFirst(vt.dataCopies())))
	nodes = append(nodes, vt.alternativeNode(loc.Node))
	return slices.DeleteFunc(nodes, func(id model.NodeID) bool { return id == loc.Node || !vt.allowsNode(id) })
}

// DescribeStart says with which data a task starts after a release, and which slots go along. named is the node in the
// command, or "", and reached the one that the task gets. released are the other slots that get a release of their own.
func (f Finder) DescribeStart(t *model.Task, named, reached model.NodeID, released []*model.Task) (text string) {
	vt := f.volumeTaskOf(t)
	findsData := slices.ContainsFunc(vt.uses, func(u model.VolumeUse) bool {
		there, _ := f.state.Volume(u.Name, reached)
		return there.MayHaveData() && !f.Dispensable(&there)
	})
	switch {
	case named == "" && findsData: // the scheduler has found no empty node
		text = "on the volumes of another node"
	case named == "":
		text = "empty elsewhere"
	case vt.uses == nil:
		text = "on the folders of " + f.Name(named)
	default:
		text = "on the volumes of " + f.Name(named)
		for _, s := range vt.sources() {
			if there, _ := f.state.Volume(s.Name, named); !there.MayHaveData() {
				text += ", with " + strings.TrimPrefix(volumename.In(t.Spec, s.Name), "volume ") + " empty"
			}
		}
	}
	others := vt.slotsCarriedTo(named)
	for _, o := range released {
		others = append(others, f.volumeTaskOf(o))
	}
	if others != nil {
		text += ", together with " + slotNames(others)
	}
	return text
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
