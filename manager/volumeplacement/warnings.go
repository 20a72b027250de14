package volumeplacement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node. A task follows a volume if it runs on the node with the data. Otherwise
// its service has a separate copy on each node. The managers record which copy is current. Without such a decision,
// they guess the latest ones from file times. A release lets a slot start without its data.

const (
	// maxWarnings limits the warnings about one service.
	maxWarnings = 10
	// checkedSlots is the number of its first slots, and of its last ones, that Warnings looks at.
	checkedSlots = 100
)

// hasSeparateVolumes begins the warnings about a service with a copy on each node.
const hasSeparateVolumes = "service %s has a separate volume %s on each node, and "

// Warnings says where the tasks of a service get other data than a person may expect.
func (f Finder) Warnings(s *model.Service, a Adviser) (out []string) {
	if s.Spec.Task.LocalVolumes() == nil {
		return nil
	}
	if found, fix := f.Split(s, a); found != "" { // its replicas may have different files
		out = append(out, found+": "+fix)
	}
	numbers := []uint32{globalSlot}
	if s.Spec.Mode.HasSlots() {
		numbers = f.slotNumbers(s)
	}
	if len(numbers) > 2*checkedSlots {
		numbers = slices.Delete(numbers, checkedSlots, len(numbers)-checkedSlots)
	}
	for _, number := range numbers {
		t := s.NextTask(number)
		vt, loc := f.volumeTaskOf(&t), f.Of(&t)
		for _, u := range vt.uses {
			if m, anonymous := volumename.AnonymousIn(t.Spec, u.Name); anonymous && (m.Scratch() || !u.Follows) {
				continue // it has no data, or each node of a global service is meant to have its own
			}
			for _, line := range []string{vt.sharingWarning(u), vt.otherCopiesWarning(u, loc, a)} {
				// A slot that is scaled down gets no task, and so no warning.
				if line != "" && !vt.isScaledDownReplica(u.Name) && !slices.Contains(out, line) {
					out = append(out, line)
				}
			}
		}
		if len(out) >= maxWarnings {
			return out[:maxWarnings]
		}
	}
	return out
}

// sharingWarning warns if two services mount a volume, but may not get the same copy.
func (vt volumeTask) sharingWarning(u model.VolumeUse) string {
	const text = "services %s and %s share volume %s only where they run on the same node, " +
		"because %[1]s has a separate one on each of its nodes"
	for o := range vt.state.Shared().ServicesByVolume(u.Name) {
		switch {
		case o.ID == vt.Service, vt.areNeverApart(o): // they always get the same copy
		case !u.Follows: // the task's own service has one on each node
			return fmt.Sprintf(text, vt.ServiceName, o.Spec.Name, u.Name)
		case o.Spec.SpreadsVolumes():
			return fmt.Sprintf(text, o.Spec.Name, vt.ServiceName, u.Name)
		case vt.mayUseSeparateVolumes(o, u):
			return fmt.Sprintf("services %s and %s cannot share volume %s, because their constraints exclude each "+
				"other: each needs its own", vt.ServiceName, o.Spec.Name, u.Name)
		}
	}
	return ""
}

// areNeverApart reports whether the task and another service cannot run on different nodes.
func (vt volumeTask) areNeverApart(o *model.Service) bool {
	taskNodes := vt.nodesMatching(vt.allNodes(), vt.Spec)
	otherNodes := vt.nodesMatching(vt.allNodes(), o.Spec.Task)
	// There is nothing to warn of if one can run nowhere, as while a constraint still names a lost host.
	if len(taskNodes) == 0 || len(otherNodes) == 0 {
		return true
	}
	return len(taskNodes) == 1 && slices.Equal(taskNodes, otherNodes)
}

// otherCopiesWarning warns if a volume has data on a node where the task does not start.
func (vt volumeTask) otherCopiesWarning(u model.VolumeUse, loc Home, a Adviser) string {
	data := filter(vt.state.Shared().Copies(u.Name), func(c *model.VolumeCopy) bool {
		return (c.MayHaveData() || c.Lost()) && !vt.Dispensable(c)
	})
	others := filter(data, func(c *model.VolumeCopy) bool { return c.Node != loc.Node })
	// A ready node reports its volumes within moments. After a restore, an absent one may take long.
	mayHaveUnknownData := loc.Unheard != "" && !vt.isReady(loc.Unheard) && !vt.slot.Used
	switch {
	case loc.Undecided != "" && !loc.Released: // a person must choose among several copies
		return a.Undecided(vt.Task, loc)
	case data == nil && !u.Follows && mayHaveUnknownData: // unlike a single task, replicas will not wait for that data
		return fmt.Sprintf(hasSeparateVolumes+"a new one starts empty; node %s has not reported its volumes yet: "+
			"look for older data with `swarmnet volume ls` when it is back", vt.ServiceName, u.Name, vt.Finder.Name(loc.Unheard))
	case data == nil || loc.Released: // there is no data, or a person has agreed to leave it
		return ""
	case !u.Follows:
		return cmp.Or(vt.leftCopyWarning(u.Name), vt.perNodeWarning(u.Name, data, loc.Node))
	case loc.Node == "":
		return ""
	case !vt.allowsNode(loc.Node):
		outcome := "waits until it is moved or released"
		if vt.FailsOver(vt.Task) {
			outcome = "starts without that data"
		} else if vt.state.Shared().Node(loc.Node) == nil {
			outcome = "waits until you restore a backup with `swarmnet volume import --activate`, or release it"
		}
		return fmt.Sprintf("%s is on %s, where %s cannot run: it %s",
			volumename.In(vt.Spec, u.Name), vt.describeNode(loc.Node), vt.SlotName(), outcome)
	}
	// Copies that a move or a release has replaced are worth a warning only if the task's own has no data.
	if nodeHasData := len(others) < len(data); nodeHasData {
		others = slices.DeleteFunc(others, wasReplaced)
	}
	if len(others) == 0 {
		return vt.replicaCopyWarning(u.Name, loc.Node)
	}
	return fmt.Sprintf("%s uses %s on %s, and not the other data of that name on %s",
		vt.SlotName(), volumename.In(vt.Spec, u.Name), vt.describeNode(loc.Node), vt.describeCopies(others))
}

// leftCopyWarning warns if a replica may start on a copy that was left behind, while no node has the current one.
func (vt volumeTask) leftCopyWarning(name string) string {
	for _, head := range vt.branchHeads(name) {
		if head.Outdated && head.MayHaveData() && vt.allowsNodeOf(head) && !vt.slot.Used {
			return fmt.Sprintf("volume %s on %s is outdated, and no node has the current copy: a task of %s there gets "+
				"the old files", name, vt.Finder.Name(head.Node), vt.ServiceName)
		}
	}
	return ""
}

// replicaCopyWarning warns if a new slot gets the files that one of several replicas has left on a node.
func (vt volumeTask) replicaCopyWarning(name string, node model.NodeID) string {
	c, _ := vt.state.Volume(name, node)
	if vt.slot.Used || !isWrittenByExtraReplica(&c) {
		return ""
	}
	return fmt.Sprintf("%s uses volume %s on %s, which has only the files that replica %s has left there",
		vt.SlotName(), name, vt.Finder.Name(node), c.Writer)
}

// perNodeWarning warns if a replica may not get the data of a volume that exists once per node.
func (vt volumeTask) perNodeWarning(name string, data copies, dataNode model.NodeID) string {
	lacksData := func(id model.NodeID) bool { return !slices.Contains(nodesOf(data), id) }
	// missed is the data on nodes that the constraints exclude. Copies that were replaced, and backups that were never
	// activated, do not count.
	missed := filter(data, func(c *model.VolumeCopy) bool {
		unusedImport := c.Imported && !c.Current()
		return !vt.allowsNodeOf(c) && !vt.isUnusedSinceReplaced(c) && !unusedImport
	})
	mayStartEmpty := slices.ContainsFunc(vt.nodesMatching(vt.allNodes(), vt.Spec), lacksData)
	switch {
	case vt.slot.Used && !lacksData(dataNode): // the slot has run already, and its node has data
		return ""
	case mayStartEmpty && !wantsPerNodeVolumes(vt.service.Spec):
		return fmt.Sprintf(hasSeparateVolumes+"a new one starts empty; there is data on %s",
			vt.ServiceName, name, vt.describeCopies(data))
	case missed != nil:
		return fmt.Sprintf(hasSeparateVolumes+"its constraints exclude the data on %s",
			vt.ServiceName, name, vt.describeCopies(missed))
	}
	return ""
}

// wasReplaced reports whether a copy was the current one, until a move or a release put another copy in its place. Only
// a copy that was current once has a generation.
func wasReplaced(c *model.VolumeCopy) bool { return c.Outdated && c.Generation != 0 }

// Elsewhere returns a warning if the current data of a volume is not on node, or may not be. Otherwise it returns "".
func (f Finder) Elsewhere(name string, node model.NodeID) string {
	local, _ := f.state.Volume(name, node)
	volume := f.DescribeVolume(name)
	// expected are the copies with the data that a user would expect. Normally, these are the latest ones.
	expected := f.latestCopies(name)
	if local.Outdated { // a decision has replaced it, so only current copies count
		expected = filter(f.branchHeads(name), isCurrent)
	} else if expected == nil && !local.MayHaveData() { // no copy stands out, but any data beats none
		expected = filter(f.state.Shared().Copies(name), mayHaveData)
	}
	others := filter(expected, func(c *model.VolumeCopy) bool { return c.Node != node && !f.Dispensable(c) })
	// If replicas write to a copy on each node, the other copies are no better than this one. That changes if a service
	// with a single task writes to one of them.
	hasOwnFiles := local.MayHaveData() && !f.isUnusedSinceReplaced(&local)
	perNode := hasOwnFiles && f.isWrittenOnEachNode(name) && !slices.ContainsFunc(others, f.hasFollowingWriter)
	if perNode {
		others = nil
	}
	unreported := f.unreportedNode() // the first node that has yet to report its volumes
	if unreported == node {          // only other nodes matter, so search again without this one
		unreported = firstUnreportedNode(f.state, node)
	}
	isOtherCopyChosen := func() bool { // a decision has chosen another copy, which has had data
		return !perNode && !local.Current() && slices.ContainsFunc(f.branchHeads(name), f.branchMayHaveData)
	}
	switch {
	case local.Lost():
		return fmt.Sprintf("the data of %s is missing on %s: %s", volume, f.Name(node), f.LossAdvice(name, node))
	case others == nil && slices.ContainsFunc(expected, f.Dispensable): // the current copy has no data to miss
		return ""
	case others == nil && isOtherCopyChosen(): // but no node has that copy any more
		return fmt.Sprintf("%s on %s is outdated, and no node has the current copy", volume, f.Name(node))
	case others == nil && unreported != "":
		return fmt.Sprintf("node %s has not reported its volumes yet: it may have newer data of %s",
			f.Name(unreported), volume)
	case others == nil:
		return ""
	case !local.MayHaveData() && !local.Writing: // a writer's first files are reported some seconds later
		return fmt.Sprintf("%s is empty on %s: its data is on %s", volume, f.Name(node), f.describeCopies(others))
	case isWrittenByExtraReplica(&local):
		return fmt.Sprintf("%s on %s has only the files of %s: there is other data on %s",
			volume, f.Name(node), local.Writer, f.describeCopies(others))
	}
	return fmt.Sprintf("%s on %s may be outdated: there is other data on %s",
		volume, f.Name(node), f.describeCopies(others))
}

// OtherHolder returns another node with the current data of a volume, even if it is down. It returns "" if node itself
// may have that data.
func (f Finder) OtherHolder(name string, node model.NodeID) model.NodeID {
	latest := slices.DeleteFunc(filter(f.latestCopies(name), mayHaveData), f.Dispensable)
	// Later file times elsewhere do not prove that the files here are old: a trial import of a backup also has later
	// ones. So only a decision counts against the files here.
	if local, _ := f.state.Volume(name, node); local.HasData && !local.Outdated {
		latest = filter(latest, isCurrent)
	}
	holders := nodesOf(slices.DeleteFunc(latest, f.state.Gone))
	if len(holders) == 0 || slices.Contains(holders, node) {
		return ""
	}
	return holders[max(0, slices.IndexFunc(holders, f.isReady))]
}

// ServiceHolder returns the node on which services keep the data of a volume, even if it is down. It returns "" if the
// copy on node is as good, or if no service has used the volume.
func (f Finder) ServiceHolder(name string, node model.NodeID) model.NodeID {
	local, _ := f.state.Volume(name, node)
	ofReplica := f.state.Shared().HasWriter(&local) && !local.Outdated
	if local.Current() || local.Remote || ofReplica {
		return ""
	}
	for _, c := range f.state.Shared().Copies(name) {
		if c.Current() && c.MayHaveData() && !c.Remote && !f.state.Gone(c) && !f.Dispensable(c) {
			return c.Node
		}
	}
	return ""
}

// Misplaced says why a running task does not have the current data, and how to move it there. found is empty if it has.
func (f Finder) Misplaced(t *model.Task, a Adviser) (found, fix string) {
	vt := f.volumeTaskOf(t)
	for _, s := range vt.sources() {
		data := s.dataCopy
		if local, _ := f.state.Volume(s.Name, t.Node); !s.Writes && !local.MayHaveData() && len(f.latestCopies(s.Name)) == 1 {
			data = f.latestCopies(s.Name)[0] // an empty volume of its own is of no use to a reader
		}
		if s.Follows && data != nil && data.Node != t.Node && data.MayHaveData() && !f.Dispensable(data) {
			found = f.Elsewhere(s.Name, t.Node)
			commands, err := a.Gather([]*model.Task{new(vt.service.NextTask(t.Slot))}, data.Node)
			if err != nil {
				const text = "let %s take it, because a release would not help yet: %v"
				return found, fmt.Sprintf(text, f.Name(data.Node), err)
			}
			return found, strings.Join(commands, " and then ") + " moves it there"
		}
	}
	return "", ""
}

// Divergence describes the copies of a volume if one with data is not current, although no service keeps one on each
// node. Otherwise it returns "".
func (f Finder) Divergence(name string) string {
	data := slices.DeleteFunc(f.copiesWithData(name), isWrittenByExtraReplica)
	if _, _, anonymous := f.anonymousMount(name); anonymous { // LeftBehind describes its outdated copies
		data = filter(data, func(c *model.VolumeCopy) bool { return !c.Outdated })
	}
	// One copy with data is normal, and so are several that are all current.
	if len(data) > max(1, len(filter(data, isCurrent))) && f.spreadingService(name) == nil {
		return f.describeDivergence(data)
	}
	return ""
}
