package volumeplacement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A move copies a volume to another node, where it becomes the current copy: the one that services use. The volume's
// group goes along: the slots that use it, and their other volumes on the same node. The managers record each choice of
// a current copy as a decision with a number, its generation. The highest wins.

// Move returns the command that begins to move a volume to a node, with the other volumes of its group. If the volume
// is there already, From equals To, and the caller cancels any move away from there. With force, the files of bind
// mounts may stay behind. A refusal that ends by itself has model.CausePassing.
func (f Finder) Move(name string, to model.Node, force bool, now time.Time) (c state.BeginMove, err error) {
	// If the copy on that node is being moved away, the user wants to cancel that. No check may prevent it.
	if source, _ := f.state.Volume(name, to.ID); f.state.Moves(&source) {
		return state.BeginMove{Volumes: []string{name}, From: to.ID, To: to.ID}, nil
	}
	if id := f.unreportedNode(); id != "" {
		return c, model.CausePassing.Errorf("node %s has not reported its volumes yet: try again", f.Name(id))
	}
	g, err := f.movingGroup(name, to)
	if err != nil {
		return c, err
	}
	// The generation numbers the move. It follows the clock, and must exceed those of all earlier decisions and moves.
	c = state.BeginMove{From: g.volumes[0].Node, To: to.ID, Generation: uint64(now.UnixMilli())}
	for _, v := range g.volumes {
		c.Volumes = append(c.Volumes, v.Name)
		// The old copy may have no decision yet. BeginMove then records one, so +2 leaves a generation free for it.
		// v.Move is the generation of an earlier move.
		c.Generation = max(c.Generation, f.state.LastDecision(v.Name)+2, v.Move+1)
	}
	if c.From == c.To {
		return c, nil
	}
	if err := f.checkGroupMove(g, to, force); err != nil {
		return c, err
	}
	return c, f.checkPresentTasks(g, c, to)
}

// Movers returns the next tasks of the slots that a move takes along, except for those of jobs.
func (f Finder) Movers(c state.BeginMove) (tasks []model.Task) {
	for _, sl := range f.state.MovingSlots(c.From, c.Volumes) {
		if vt := f.nextTaskOf(&sl); !vt.isJob && !vt.service.Removing {
			vt.Node = c.To
			tasks = append(tasks, *vt.Task)
		}
	}
	return tasks
}

// movingGroup returns the group of a volume's current copy. Among separate volumes of one name, it takes the one whose
// services may run on the destination.
func (f Finder) movingGroup(name string, to model.Node) (group, error) {
	all := f.state.Shared().Copies(name)
	found := f.latestCopies(name)
	if found == nil { // no copy stands out, so all are candidates
		found = all
	}
	const moverIsWriter = false // with false, cannotFollowTo checks the constraints of readers, too
	mayGo := func(c *model.VolumeCopy) bool { return !f.wholeGroupOf(c).cannotFollowTo(to.ID, moverIsWriter) }
	// A copy that is being moved already comes first, so that an interrupted move can be repeated.
	found = narrowByPreference(found, f.state.Moves, isCurrent, mayGo, f.state.Shared().HasSlot)
	switch {
	case found == nil:
		return group{}, errors.New("no node has it: see `swarmnet volume ls --cluster`")
	case f.spreadingService(name) != nil: // it has a volume on each of its nodes
		return group{}, perNodeVolumeError(f.spreadingService(name), name)
	case len(found) > 1:
		return group{}, fmt.Errorf("%s: remove the copies that you do not need", f.describeDivergence(found))
	case found[0].Outdated: // the current copy is gone
		return group{}, errors.New(f.describeCandidates(source{VolumeUse: model.VolumeUse{Name: name}, head: found[0],
			candidates: found}))
	}
	return f.wholeGroupOf(found[0]), nil // found[0] is the first of the group's volumes
}

func perNodeVolumeError(s *model.Service, name string) error {
	return fmt.Errorf("service %s has a separate volume %s on each node: use `swarmnet volume export` and `import`",
		s.Spec.Name, name)
}

// checkGroupMove returns an error if the nodes, volumes or specs of a group forbid a move.
func (f Finder) checkGroupMove(g group, to model.Node, force bool) error {
	from, exists := f.state.Node(g.volumes[0].Node)
	if !exists {
		return fmt.Errorf("its node %s was removed: join that host again", f.Name(g.volumes[0].Node))
	}
	for _, n := range []model.Node{from, to} {
		switch {
		case n.Status.State == model.NodeDisconnected:
			return fmt.Errorf("node %s is disconnected: try again when `swarmnet node ls` shows it as ready", n.Name())
		case n.Status.State != model.NodeReady:
			return fmt.Errorf("node %s is %s", n.Name(), n.Status.State)
		case n.Original != nil:
			return fmt.Errorf("node %s may be a clone: see `swarmnet node confirm --help`", n.Name())
		}
	}
	for _, c := range g.volumes {
		there, _ := f.state.Volume(c.Name, to.ID)
		taken := f.branchMayHaveData(&there) || f.followersOf(&there) != nil // it has data or slots
		switch {
		case f.spreadingService(c.Name) != nil:
			return perNodeVolumeError(f.spreadingService(c.Name), c.Name)
		case c.Missing || c.Lost(): // its directory does not exist, or its data has vanished
			return fmt.Errorf("volume %s is missing on %s", c.Name, from.Name())
		case there.Lost():
			return fmt.Errorf("%s misses the data of its own volume %s: %s", to.Name(), c.Name,
				f.LossAdvice(c.Name, to.ID))
		case there.Current() && taken:
			return fmt.Errorf("%s has a separate volume %s: remove that first", to.Name(), c.Name)
		// Last case: no decision has chosen c, but one has chosen another copy with data.
		case !c.Recorded() && slices.ContainsFunc(f.branchHeads(c.Name), f.branchMayHaveData):
			return fmt.Errorf("volume %s on %s is not the current copy", c.Name, from.Name())
		}
	}
	for _, m := range g.members {
		if err := m.checkTaskMove(to, force); err != nil && !m.isJob { // a job is no obstacle
			return err
		}
		if err := m.checkBindGroup(g); err != nil {
			return err
		}
	}
	return nil
}

// checkBindGroup returns an error if a move would separate the task from a slot that writes to its bind mounts.
func (vt volumeTask) checkBindGroup(g group) error {
	for _, o := range vt.folderSharers() {
		if !slices.ContainsFunc(g.members, func(m volumeTask) bool { return m.slot.ID == o.slot.ID }) {
			return fmt.Errorf("service %s shares a folder with %s, and would stay: export and import the volume, "+
				"and release %s", o.ServiceName, vt.ServiceName, vt.SlotName())
		}
	}
	return nil
}

// checkNode returns an error if the task may not follow its volumes to a node.
func (vt volumeTask) checkNode(to model.Node) error {
	spec := vt.Spec
	if !spec.Placement.Matcher()(to) {
		return fmt.Errorf("%s does not meet the constraints of service %s (%s): change them, or the node's labels",
			to.Name(), vt.ServiceName, strings.Join(spec.Placement.Constraints, ", "))
	}
	if name := spec.MissingDevice(to.Description.CDIDevices); name != "" {
		return fmt.Errorf("%s has no device %s, which service %s needs", to.Name(), name, vt.ServiceName)
	}
	if err := vt.state.CheckLinks(vt.service.Spec.Networks, spec.Placement, &to); err != nil {
		return fmt.Errorf("%s cannot run service %s: %v", to.Name(), vt.ServiceName, err)
	}
	return nil
}

// checkTaskMove returns an error if the task may not run on a node, or would lack data there.
func (vt volumeTask) checkTaskMove(to model.Node, force bool) error {
	if err := vt.checkNode(to); err != nil {
		return err
	}
	for _, u := range vt.service.Spec.VolumesOn(*vt.Task, to) {
		if !u.Follows { // each node has its own volume of this name
			return perNodeVolumeError(vt.service, u.Name)
		}
		if there, _ := vt.state.Volume(u.Name, to.ID); there.Lost() {
			return fmt.Errorf("%s also needs %s, which is missing on %s", vt.SlotName(), vt.DescribeVolume(u.Name), to.Name())
		}
	}
	// Bind mounts have no data until a task has used the slot's node.
	leavesBinds := vt.slot.Used && vt.slot.Node != to.ID && !force
	for _, m := range vt.Spec.Mounts {
		if leavesBinds && binds.MayHoldData(m) && !vt.hasFilesOf(vt.bindSource(m.Source, vt.slot.Node), to.ID) {
			return fmt.Errorf("%s also writes to %s on its host: copy that, and add --force", vt.SlotName(), m.Source)
		}
	}
	return nil
}

// checkPresentTasks returns an error if the present tasks of the two nodes are in the way of a move.
func (f Finder) checkPresentTasks(g group, c state.BeginMove, to model.Node) error {
	for _, name := range c.Volumes {
		if f.state.TasksOnVolumes(c.To, []string{name}) != nil {
			return fmt.Errorf("a service uses another volume %s on %s", name, to.Name())
		}
		for _, t := range f.state.TasksOnVolumes(c.From, []string{name}) {
			if f.volumeTaskOf(&t).isJob {
				return model.CausePassing.Errorf("job %s is using volume %s: wait until it has ended", t.ServiceName, name)
			}
		}
	}
	for _, m := range g.members {
		t := *m.Task
		t.Ports = m.service.Ports
		why := f.state.CheckFit(t, to)
		// An unfinished move is no obstacle, because this one replaces it.
		if why != nil && !m.isJob && model.CauseOf(why).Code != model.CauseVolumeMoves {
			return fmt.Errorf("node %s cannot take %s: %w", to.Name(), t.SlotName(), why)
		}
	}
	return nil
}
