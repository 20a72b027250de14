package volumeplacement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Before a deploy changes anything, it asks what will become of its bind mounts. The answer comes from a draft that has
// the new specs and fresh reports, and from the same rules that place the tasks later.

// PlannedService is a service that the draft has as a deploy would store it.
type PlannedService struct {
	ID    model.ServiceID
	Was   model.TaskSpec // zero if it is new
	Binds []PlannedBind
	LANs  []model.NetworkSpec
}

// PlannedBind has what a stack's files say about the source of a bind mount.
type PlannedBind struct {
	Path                string
	Relative, MayCreate bool
	OnClient            bool // it is relative, and the client has files there
}

// BindPlan says what a deploy must print and do.
type BindPlan struct {
	Notes []BindNote
	// Folders must be created. Those without a node are left to each task.
	Folders []model.BindSource
	// Moves has the nodes to which services must be released, by name.
	Moves map[string]model.NodeID
}

// BindNote is a line about a source of a service.
type BindNote struct {
	Service, Path string
	Kind          NoteKind
	Text          string
}

// NoteKind is the gravity of a BindNote.
type NoteKind uint8

const (
	Decision NoteKind = iota
	Warning
	Refusal
)

// Room knows which nodes can take new tasks.
type Room interface {
	// Fits reports whether a node can take some tasks together.
	Fits(tasks []*model.Task, node model.NodeID) bool
	// Take reserves the room for them.
	Take(tasks []*model.Task, node model.NodeID)
}

type bindPlanner struct {
	Finder
	BindPlan
	draft     *state.Draft
	room      Room
	preferred model.NodeID
}

// plannedTask is the next task of a service's first slot.
type plannedTask struct {
	volumeTask
	PlannedService
	nodes []model.NodeID // those that meet its constraints
	toAdd []PlannedBind  // the sources to create on the node of its group, if that lacks them
}

// PlanBinds changes the draft, which must never be proposed. The preferred node gets new folders if nothing else decides.
func PlanBinds(d *state.Draft, services []PlannedService, room Room, preferred model.NodeID) BindPlan {
	p := &bindPlanner{Finder: In(d.View()), draft: d, room: room, preferred: preferred}
	var tasks []*plannedTask
	for _, s := range services {
		t := &plannedTask{volumeTask: p.firstTaskOf(s.ID), PlannedService: s}
		t.nodes = p.nodesMatching(p.allNodes(), t.Spec)
		if t.nodes != nil { // otherwise the scheduler explains that
			tasks = append(tasks, t)
		}
	}
	for _, t := range tasks {
		p.followMovedFolders(t)
	}
	for _, t := range tasks {
		for _, b := range t.Binds {
			p.checkSource(t, b, tasks)
		}
	}
	for rest := slices.Clone(tasks); len(rest) > 0 && !p.hasRefusal(); {
		var group []*plannedTask
		group, rest = firstGroup(rest)
		p.createFolders(group)
	}
	if p.hasRefusal() {
		return BindPlan{Notes: p.Notes}
	}
	for _, t := range tasks {
		p.describeNodes(t)
	}
	return p.BindPlan
}

func (f Finder) firstTaskOf(id model.ServiceID) volumeTask {
	s := f.state.Shared().Service(id)
	if s.Spec.Mode.PerNode() {
		return f.volumeTaskOf(new(s.NextTask(globalSlot)))
	}
	return f.volumeTaskOf(new(s.NextTask(1)))
}

func (p *bindPlanner) note(kind NoteKind, t *plannedTask, path, format string, args ...any) {
	p.Notes = append(p.Notes, BindNote{t.ServiceName, path, kind, fmt.Sprintf(format, args...)})
}

func (p *bindPlanner) hasRefusal() bool {
	return slices.ContainsFunc(p.Notes, func(n BindNote) bool { return n.Kind == Refusal })
}

// nodeNames lists a few nodes.
func (f Finder) nodeNames(nodes []model.NodeID) string {
	const maxListed = 5
	names := slices.Sorted(slices.Values(ordered.Map(nodes, f.Name)))
	if len(names) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
	}
	return strings.Join(names, ", ")
}

// nodesWith returns those of some nodes on which a path has one of the states.
func (f Finder) nodesWith(nodes []model.NodeID, path string, states ...model.BindState) []model.NodeID {
	return filter(nodes, func(id model.NodeID) bool { return slices.Contains(states, f.bindSource(path, id).State) })
}

// hasMounted reports whether the stored service has a source already.
func (t *plannedTask) hasMounted(path string) bool {
	return slices.ContainsFunc(binds.Watched(t.Was), func(m model.Mount) bool { return m.Source == path })
}

func (t *plannedTask) mountOf(path string) (found model.Mount) {
	for _, m := range binds.Watched(t.Spec) {
		if m.Source == path && (found.Source == "" || binds.MayHoldData(m)) {
			found = m
		}
	}
	return found
}

// followMovedFolders handles a slot that cannot have its data any more, because that has vanished, or its node was
// removed or is excluded. If a user has put the files on another node, the slot goes there.
func (p *bindPlanner) followMovedFolders(t *plannedTask) {
	home := t.slot.Node
	for _, n := range t.dataBinds().needs {
		vanished := p.bindSource(n.Source, home).State == model.BindMissing
		isWithinReach := slices.Contains(t.nodes, home) && !vanished
		if !n.isOwn || n.holder == "" || isWithinReach {
			continue
		}
		filled := p.nodesWith(t.nodes, n.Source, model.BindFilled)
		hasOneNode := len(t.placedSlots(t.service)) == len(t.slotsOn(home, t.service))
		switch {
		case len(filled) == 1 && hasOneNode && t.volumeHolds() == nil:
			p.note(Warning, t, n.Source, "the service leaves %s, which had the data of %s, and uses the copy on %s",
				p.describeNode(home), n.Source, p.Name(filled[0]))
			p.move(t, filled[0])
		case p.state.Shared().Node(home) == nil, filled != nil && !vanished: // its tasks name the release that they need
		case vanished:
			p.note(Refusal, t, n.Source, "%s is gone from %s, which had its data: restore it, or create it there to "+
				"start empty", n.Source, p.Name(home))
		default:
			p.note(Refusal, t, n.Source, "%s has its data on %s, which the constraints exclude: copy it to %s",
				n.Source, p.Name(home), p.Name(t.nodes[0]))
		}
		return
	}
}

func (p *bindPlanner) move(t *plannedTask, to model.NodeID) {
	if p.Moves == nil {
		p.Moves = map[string]model.NodeID{}
	}
	p.Moves[t.ServiceName] = to
	for _, o := range append(t.folderSharers(), t.volumeTask) {
		p.draft.Do(state.ReleaseSlot{Service: o.Service, Slot: o.Slot, Node: to, Stop: true})
	}
	t.volumeTask = p.firstTaskOf(t.PlannedService.ID)
}

// describeNodes tells where a service can run, and warns if it may get other files than its user expects.
func (p *bindPlanner) describeNodes(t *plannedTask) {
	if t.Slot == globalSlot {
		p.describeGlobal(t)
		return
	}
	b := p.firstTaskOf(t.PlannedService.ID).binds()
	allowed := filter(t.nodes, func(id model.NodeID) bool { return b.Check(id) == nil })
	isChanged := slices.ContainsFunc(b.needs, func(n bindNeed) bool { return n.Target != "" && !t.hasMounted(n.Source) })
	for _, n := range b.needs {
		p.warnOfOtherFiles(t, n)
	}
	narrows := func(n bindNeed) bool {
		return slices.ContainsFunc(t.nodes, func(id model.NodeID) bool { return b.checkNeed(n, id) != nil })
	}
	i := slices.IndexFunc(b.needs, narrows)
	switch {
	case b.Undecided != "":
		p.note(Warning, t, b.needs[0].Source, "the service waits for a decision: %s", b.Undecided)
	case i < 0: // it may run anywhere
	case allowed == nil && isChanged:
		p.note(Refusal, t, b.needs[i].Source, "no node has all the paths of the service: put them on one node")
	case allowed == nil: // its tasks say why they wait
	case !t.hasMounted(b.needs[i].Source) && !b.needs[i].follows && !slices.ContainsFunc(allowed, p.isReady):
		p.note(Refusal, t, b.needs[i].Source, "%s was last seen on %s, which cannot be asked: bring it back, or remove "+
			"it from the cluster to start without its files", b.needs[i].Source, p.nodeNames(allowed))
	case !slices.ContainsFunc(allowed, func(id model.NodeID) bool { return takesTasks(p.state.Shared().Node(id)) }):
		p.note(Warning, t, b.needs[i].Source, "the service runs only on %s (not available now: bring it back), "+
			"where %s is", p.nodeNames(allowed), b.needs[i].Source)
	default:
		p.note(Decision, t, b.needs[i].Source, "the service runs only on %s, where %s is",
			p.nodeNames(allowed), b.needs[i].Source)
	}
}

func (p *bindPlanner) describeGlobal(t *plannedTask) {
	for _, b := range t.Binds {
		found := p.nodesWith(t.nodes, b.Path, model.BindEmpty, model.BindFilled, model.BindSpecial)
		if b.Relative && found != nil && p.nodesWith(t.nodes, b.Path, model.BindMissing) != nil {
			p.note(Decision, t, b.Path, "the service runs only on %s, where %s is", p.nodeNames(found), b.Path)
		}
	}
}

// warnOfOtherFiles warns if a source that is new to a service has files that its tasks will not see.
func (p *bindPlanner) warnOfOtherFiles(t *plannedTask, n bindNeed) {
	if t.hasMounted(n.Source) {
		return
	}
	if n.follows && n.anchors == nil {
		p.note(Warning, t, n.Source, "the service does not see the current %s, which is not with its other data", n.Source)
	}
	if !binds.MayHoldData(n.Mount) || !t.followsData() || n.follows {
		return
	}
	if silent := p.nodesWith(t.nodes, n.Source, model.BindUnknown); silent != nil && len(silent) < len(t.nodes) {
		p.note(Warning, t, n.Source, "cannot ask %s, which may have newer data in %s", p.nodeNames(silent), n.Source)
	}
	if n.anchors == nil {
		excluded := filter(p.allNodes(), func(id model.NodeID) bool { return !slices.Contains(t.nodes, id) })
		wasUsed := func(id model.NodeID) bool { return !p.bindSource(n.Source, id).Chosen.IsZero() }
		others := filter(p.nodesWith(excluded, n.Source, model.BindFilled), wasUsed)
		if others != nil && p.nodesWith(t.nodes, n.Source, model.BindEmpty) != nil && t.writersOf(n.Mount) == nil {
			p.note(Warning, t, n.Source, "%s starts empty, although %s has data in it", n.Source, p.nodeNames(others))
		}
		return
	}
	differs := func(id model.NodeID) bool {
		return n.anchors[0].State == model.BindEmpty || !t.hasFilesOf(n.anchors[0], id)
	}
	others := filter(p.nodesWith(t.nodes, n.Source, model.BindFilled), differs)
	switch {
	case others == nil:
	case len(n.anchors) == 1:
		p.note(Warning, t, n.Source, "the service uses %s on %s, and not the other files at that path on %s",
			n.Source, p.Name(n.anchors[0].Node), p.nodeNames(others))
	case t.service.Spec.SpreadsVolumes():
		p.note(Decision, t, n.Source, "each node has its own %s, and each task waits while its node is down", n.Source)
	default:
		p.note(Warning, t, n.Source, "%s has different files on %s, and the service keeps those of its first node: "+
			"choose one by a constraint", n.Source, p.nodeNames(append(others, n.anchors[0].Node)))
	}
}
