package volumeplacement

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A copy is the volume of one name on one node, and `swarmnet volume import` restores a backup into one. An activation
// then makes that copy the current one, which services use. It does so by releases, each of which lets a slot leave its
// data and start on that node. A release takes the slot's group along: the slots that follow the same copies.

// Activation says how an imported copy becomes the current one. If it is that already, it has neither Releases nor
// Decision.
type Activation struct {
	// Tasks are the next tasks of the slots that will use the copy, or other volumes of its group. The caller checks that
	// the node has their bind mounts.
	Tasks []*model.Task
	// Volumes are the group's volumes that have had data. Awaited are those of them that the node still lacks.
	Volumes, Awaited []string
	// Releases take the slots to the node. One release may take other slots along, and the caller then skips theirs. If no
	// slot can be released, there is a Decision instead, which only records the copy as current.
	Releases []state.ReleaseSlot
	Decision *state.DecideVolumes
	Notes    []string
}

// Activate plans to make a node's copy of a volume current. It assumes that the copy has been imported. recent tells
// which earlier imports belong to the same restore.
func (f Finder) Activate(name string, to model.Node, recent *Recent) (Activation, error) {
	if f.spreadingService(name) != nil { // each node of a service has its own volume of this name
		return f.activateForReplicas(name, to, recent)
	}
	var tasks []volumeTask
	for _, c := range f.state.Shared().Copies(name) {
		tasks = append(tasks, f.followersOf(c)...)
	}
	if tasks == nil {
		return f.activateWithoutRelease(name, mainBranch, to.ID)
	}
	return leadingTask(tasks, to).activate(name, to, recent)
}

// activate plans to take the slot, and all that share its data, to an imported copy.
func (vt volumeTask) activate(name string, to model.Node, recent *Recent) (a Activation, _ error) {
	group := append([]volumeTask{vt}, vt.otherGroupMembers()...)
	if err := checkTarget(group, to); err != nil {
		return a, err
	}
	if vt.hasDataOnSeveralNodes() { // its release would also take the volumes of other nodes, and all their services
		return vt.activateWithoutRelease(name, vt.lastUsedCopy(name).Branch, to.ID)
	}
	// The release of this slot takes its group along. Further replicas, and services with the same bind mounts, are not
	// in the group, and need a release each.
	outsideSharers := vt.sharersOutsideGroup(group, to)
	leftBehind := vt.copiesLeftBehind(group) // the copies that the group leaves behind
	for _, m := range slices.Concat(group, outsideSharers) {
		if !m.isJob { // a job only follows the data of other services
			a.Tasks = append(a.Tasks, m.Task)
		}
	}
	there, _ := vt.state.Volume(name, to.ID)
	isActive := there.Current() && vt.Of(vt.Task).Node == to.ID // the slot's data node is that node already
	if !isActive {
		for _, m := range append([]volumeTask{vt}, outsideSharers...) {
			a.Releases = append(a.Releases, state.ReleaseSlot{Service: m.Service, Slot: m.Slot, Node: to.ID})
			leftBehind = slices.Concat(leftBehind, m.dataCopies(), m.perNodeCopies()) // tracked and untracked copies
		}
	}
	// Each volume that the slots leave behind must be on the new node before they go there.
	for _, c := range leftBehind {
		if hadData := c.MayHaveData() || c.Lost(); !hadData {
			continue
		}
		if hasDeviceOption(c.Name, slices.Concat(group, outsideSharers)) { // no import can bring it
			continue
		}
		a.Volumes = append(a.Volumes, c.Name)
		isOnNewNode := c.Name == name || (c.Node == to.ID && !c.Lost()) || vt.isReplacedByImport(c, to.ID, recent)
		if !isOnNewNode && !slices.Contains(a.Awaited, c.Name) {
			a.Awaited = append(a.Awaited, c.Name)
		}
	}
	return a, nil
}

// hasDeviceOption reports whether one of some tasks mounts a volume with the option device, which stands for a folder
// or a disk of the host.
func hasDeviceOption(name string, tasks []volumeTask) bool {
	hasDevice := func(m model.Mount) bool { return m.Source == name && m.Volume != nil && m.Volume.Device != "" }
	return slices.ContainsFunc(tasks, func(vt volumeTask) bool { return slices.ContainsFunc(vt.Spec.Mounts, hasDevice) })
}

// leadingTask returns the slot whose release takes a volume's group to a node. In this order, it prefers:
//   - a service to a job;
//   - one that may run on the node, because services that exclude each other may have separate volumes of this name;
//   - one whose data is on one node;
//   - a writer.
func leadingTask(tasks []volumeTask, to model.Node) volumeTask {
	fits := func(vt volumeTask) bool { return vt.checkNode(to) == nil }
	isService := func(vt volumeTask) bool { return !vt.isJob }
	onOneNode := func(vt volumeTask) bool { return !vt.hasDataOnSeveralNodes() }
	return narrowByPreference(tasks, isService, fits, onOneNode, volumeTask.isWriter)[0]
}

// hasDataOnSeveralNodes reports whether the task's volumes are on several nodes, so that it waits for a decision.
func (vt volumeTask) hasDataOnSeveralNodes() bool {
	nodes := map[model.NodeID]bool{}
	for _, s := range vt.sources() {
		if s.dataCopy != nil {
			nodes[s.dataCopy.Node] = true
		}
	}
	return len(nodes) > 1
}

// checkTarget returns an error if a slot of a group cannot start on a node. A job is no obstacle.
func checkTarget(group []volumeTask, to model.Node) error {
	if !group[0].takesContainers(to.ID) {
		return fmt.Errorf("%s takes no tasks: choose a node that is ready and active, and has containerd", to.Name())
	}
	for _, vt := range group {
		if err := vt.checkNode(to); err != nil && !vt.isJob {
			return err
		}
	}
	return nil
}

// activateWithoutRelease plans to record a copy as current, without releasing a slot. branch names the line of copies
// that it continues.
func (f Finder) activateWithoutRelease(name, branch string, node model.NodeID) (a Activation, _ error) {
	if there, _ := f.state.Volume(name, node); there.Current() {
		return a, nil
	}
	for _, c := range f.state.Shared().Copies(name) {
		switch {
		case c.Node == node || c.Outdated: // the decision takes nothing from these
		case c.Writing && f.isReady(c.Node):
			return a, fmt.Errorf("a container on %s still writes to volume %s: stop it first", f.Name(c.Node), name)
		case c.MayHaveData():
			a.Notes = append(a.Notes, "the data of volume "+name+" stays on "+f.describeNode(c.Node))
		}
	}
	a.Decision = &state.DecideVolumes{
		Node: node, Volumes: []state.VolumeChoice{{Name: name, Branch: branch, After: f.state.LastDecision(name)}},
	}
	return a, nil
}

// ImportNode returns the node on which a task would find the most imported copies instead of its present data. It
// returns "" if no such node suits the task's group.
func (f Finder) ImportNode(t *model.Task) (best model.NodeID) {
	vt := f.volumeTaskOf(t)
	var imports copies
	for _, u := range vt.uses {
		imports = append(imports, filter(f.state.Shared().Copies(u.Name), func(c *model.VolumeCopy) bool {
			isUnusedImport := c.Imported && c.HasData && !c.Current()
			return u.Follows && isUnusedImport && c.Node != vt.slot.Node
		})...)
	}
	if imports == nil {
		return ""
	}
	group := append([]volumeTask{vt}, vt.otherGroupMembers()...)
	count := map[model.NodeID]int{}
	for _, c := range newestFirst(imports) {
		if n, exists := f.state.Node(c.Node); exists && checkTarget(group, n) == nil {
			count[n.ID]++
		}
		if count[c.Node] > count[best] {
			best = c.Node
		}
	}
	return best
}

// RestoreAdvice says how the volumes of a task return from a backup. It returns "" if the task has none, or a backup
// has been imported already.
func (f Finder) RestoreAdvice(t *model.Task) string {
	vt := f.volumeTaskOf(t)
	// i is the first volume that --activate can handle, or -1.
	i := slices.IndexFunc(vt.uses, func(u model.VolumeUse) bool {
		return u.Follows || f.spreadingService(u.Name) != nil
	})
	switch {
	case vt.uses == nil || f.ImportNode(t) != "":
		return ""
	case i < 0:
		return "restore its volumes on another node, and run " +
			"`swarmnet service release --node NODE " + t.SlotName() + "`"
	}
	return "restore a backup with `swarmnet volume import --activate --node NODE -i FILE " + vt.uses[i].Name + "`"
}
