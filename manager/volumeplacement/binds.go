package volumeplacement

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// This file finds the nodes on which a task would see the right files in its bind mounts. An anchor is a node that has
// those files. The task may run on an anchor, and on any node that has the same files as one: see bindfiles.go.

// Binds says on which nodes a task finds the sources of its bind mounts. Its zero value allows all.
type Binds struct {
	// Unheard is a node that has yet to report a source, or "". The other answers may change when it does.
	Unheard model.NodeID
	// Undecided is a message that says why a person must choose a node, or "". Choice is the likely one.
	Undecided string
	Choice    model.NodeID

	task     volumeTask
	eligible []*model.Node // the nodes that meet the task's constraints
	needs    []bindNeed
}

// bindNeed is what one mount demands of a node.
type bindNeed struct {
	model.Mount
	anchors []model.BindSource // if there are none, any files will do
	// isOwn is set if the anchor is the slot's own node, and follows if the anchors are the nodes of other services.
	isOwn, follows bool
	// holder is the only usable node with the files to which the task writes, or "".
	holder model.NodeID
	// mustExist is set if some node has the source, so that a task need not fail elsewhere. A node may create it instead
	// if newFolder is set.
	mustExist bool
	newFolder *model.Folder
	preferred []model.NodeID
}

// Binds returns the demands of a task's bind mounts. The task need not exist yet. Below model.DataLevel, nodes report no
// sources, and a slot only stays where it is Tied.
func (f Finder) Binds(t *model.Task) Binds {
	if t.Slot == 0 || binds.Watched(t.Spec) == nil || f.state.Level() < model.DataLevel {
		return Binds{}
	}
	return f.volumeTaskOf(t).binds()
}

func (vt volumeTask) binds() Binds {
	b := vt.bindsByItself()
	for i := range b.needs {
		if n := &b.needs[i]; n.isOwn && n.holder == "" && b.isHeldBySharer(*n) {
			n.holder = vt.slot.Node
		}
	}
	return b
}

// bindsByItself is binds, except that the slots which share a folder do not hold the task.
func (vt volumeTask) bindsByItself() Binds {
	mounts := binds.Watched(vt.Spec)
	if mounts == nil || vt.service == nil || vt.state.Level() < model.DataLevel {
		return Binds{}
	}
	b := Binds{task: vt}
	matches := vt.Spec.Placement.Matcher()
	for n := range vt.state.Shared().Nodes() {
		if matches(*n) {
			b.eligible = append(b.eligible, n)
		}
	}
	for _, m := range mounts {
		b.needs = append(b.needs, b.needOf(m))
	}
	for _, device := range binds.Devices(vt.Spec) {
		m := model.Mount{Source: device, ReadOnly: true}
		b.needs = append(b.needs, bindNeed{Mount: m, mustExist: slices.ContainsFunc(b.sourcesOf(device), exists)})
	}
	b.dropUnreachableWriters()
	return b
}

// sourcesOf returns the records of a path on the eligible nodes.
func (b *Binds) sourcesOf(path string) []model.BindSource {
	all := make([]model.BindSource, len(b.eligible))
	for i, n := range b.eligible {
		all[i] = b.task.bindSource(path, n.ID)
	}
	return all
}

// noteUnheard sets Unheard if a node is about to report a path.
func (b *Binds) noteUnheard(path string) {
	for _, n := range b.eligible {
		if b.task.AwaitsBindReport(path, n) {
			b.Unheard = n.ID
		}
	}
}

// followsData reports whether the task needs certain files, and not only the sources. Its own spec counts, because the
// service may have changed since.
func (vt volumeTask) followsData() bool {
	spec := vt.service.Spec
	spec.Task = vt.Spec
	return binds.FollowsData(spec)
}

func (b *Binds) needOf(m model.Mount) bindNeed {
	vt, sources := b.task, b.sourcesOf(m.Source)
	n := bindNeed{Mount: m, mustExist: !m.CreateSource && slices.ContainsFunc(sources, exists)}
	isSpecial := slices.ContainsFunc(sources, func(s model.BindSource) bool { return s.State == model.BindSpecial })
	writesData := binds.MayHoldData(m) && vt.followsData() && !vt.isJob && !isSpecial
	var sharers []model.BindSource
	if vt.followsData() && !isSpecial {
		sharers = b.sharersOf(m)
	}
	n.preferred = b.nodesToShare(m, sharers)

	own, hasUsed := vt.usedSource(m)
	if writesData && hasUsed {
		n.anchors = []model.BindSource{own}
		n.isOwn = true
		b.checkRestoredSlot(own, sources, sharers)
	} else {
		b.noteUnheard(m.Source)
		n.anchors, n.follows = b.firstAnchors(m, sources, sharers, writesData)
	}
	n.newFolder = b.folderToCreate(n, sources)
	if writesData && len(n.anchors) == 1 && b.isOnlyCopy(n.anchors[0]) {
		n.holder = n.anchors[0].Node
	}
	return n
}

// usedSource returns the record of a mount's source on the slot's node, and whether the slot has used it there. A node
// that has not reported a source counts if the slot's last task has found it on a local disk.
func (vt volumeTask) usedSource(m model.Mount) (_ model.BindSource, used bool) {
	s := vt.bindSource(m.Source, vt.slot.Node)
	hasFiles := s.State == model.BindFilled || s.State == model.BindUnmounted || (s.Remote && exists(s))
	hasNode := vt.slot.Used && vt.slot.Node != "" && !vt.slot.Released
	return s, hasNode && (hasFiles || slices.Contains(vt.slot.LocalBinds, m.Source))
}

// checkRestoredSlot sets Undecided if a slot from a backup of the cluster has gone to another node since.
func (b *Binds) checkRestoredSlot(own model.BindSource, sources, sharers []model.BindSource) {
	vt := b.task
	if !vt.isFromBackup() {
		return
	}
	b.noteUnheard(own.Path)
	b.Unheard = cmp.Or(b.Unheard, vt.unreportedNode())
	leftFor := own.LeftFor
	last, found := lastChosen(sources)
	isOfOtherSlot := vt.service.Spec.SpreadsVolumes() || slices.ContainsFunc(sharers, isOn(last.Node))
	if found && own.State != model.BindUnknown && last.Chosen.After(own.Chosen) && !isOfOtherSlot {
		leftFor = vt.Finder.Name(last.Node)
	}
	if leftFor != "" && !vt.hasFilesOf(last, own.Node) {
		b.Undecided = "it has left the copy of " + own.Path + " on " + vt.Finder.Name(own.Node) + " for " + leftFor
		chosen, _ := vt.state.FindNode(leftFor)
		b.Choice = chosen.ID
	}
}

// firstAnchors returns the anchors of a mount whose slot has none. In this order, they are:
//   - the nodes on which other slots write to it;
//   - the node that was chosen last, as by a service that has been removed;
//   - the nodes that have files there.
func (b *Binds) firstAnchors(m model.Mount, sources, sharers []model.BindSource, writesData bool,
) (anchors []model.BindSource, follows bool) {
	vt := b.task
	filled := filter(sources, func(s model.BindSource) bool { return s.State == model.BindFilled && s.LeftFor == "" })
	spec := vt.service.Spec
	needsOwnNode := spec.SpreadsVolumes() && wantsPerNodeVolumes(spec)
	// An empty folder is no substitute for files beside the stack's file, nor for those on which a job works.
	needsAnyFiles := (binds.Relative(spec) && !spec.SpreadsVolumes()) || (vt.isJob && !m.ReadOnly && vt.followsData())
	switch {
	case m.Scratch():
		return nil, false
	case sharers != nil && !needsOwnNode:
		return sharers, true
	case vt.slot.Released || needsOwnNode:
		return nil, false
	case !writesData && needsAnyFiles:
		return filled, false
	case !writesData:
		return nil, false
	case spec.SpreadsVolumes():
		return b.anchorsOfReplica(m, filled), false
	}
	if last, found := lastChosen(sources); found {
		return []model.BindSource{last}, false
	}
	left := filter(sources, func(s model.BindSource) bool { return s.State == model.BindFilled })
	if filled == nil && left != nil {
		b.Undecided = m.Source + " has only an outdated copy, on " + vt.Finder.Name(left[0].Node)
		b.Choice = left[0].Node
	}
	if filled == nil { // an empty folder must not take the place of a share
		return filter(sources, func(s model.BindSource) bool { return s.State == model.BindUnmounted }), false
	}
	return filled, false
}

// anchorsOfReplica is firstAnchors for one of several replicas. Those of a new service spread over the nodes that have
// files. One that is added later joins the others, unless they have different files already.
func (b *Binds) anchorsOfReplica(m model.Mount, filled []model.BindSource) []model.BindSource {
	vt := b.task
	others := b.slotSources(vt.service, m.Source)
	isAdded := others != nil && vt.service.SpecVersion > 1
	differs := func(s model.BindSource) bool { return !vt.hasFilesOf(others[0], s.Node) }
	if isAdded && !slices.ContainsFunc(others, differs) {
		return others
	}
	wasOfRemovedService := func(s model.BindSource) bool {
		return !s.Chosen.IsZero() && s.Chosen.Before(vt.service.Meta.CreatedAt)
	}
	// Each start renews the choice of its node, so the nodes of the other replicas count, too.
	if slices.ContainsFunc(filled, wasOfRemovedService) {
		return filter(filled, func(s model.BindSource) bool { return !s.Chosen.IsZero() })
	}
	return filled
}

// dropUnreachableWriters lets a reader run without the files of their writers, if its own data is elsewhere.
func (b *Binds) dropUnreachableWriters() {
	isReader := func(n bindNeed) bool { return n.follows && n.ReadOnly }
	if !slices.ContainsFunc(b.needs, isReader) {
		return
	}
	home := b.Holder()
	if b.task.Spec.Pinned() && b.task.slot.Used && !b.task.slot.Released {
		home = cmp.Or(home, b.task.slot.Node)
	}
	for i, n := range b.needs {
		if isReader(n) && home != "" && !b.reachesAnchor(n, home) {
			b.needs[i].anchors = nil
		}
	}
}

// folderToCreate returns the folder that a node may create if it lacks a mount's source, or nil. That is harmless for
// scratch space, in place of an empty folder, and after a release.
func (b *Binds) folderToCreate(n bindNeed, sources []model.BindSource) *model.Folder {
	isFolder := func(s model.BindSource) bool { return s.Owner != model.FolderOwner{} }
	isEmpty := func(s model.BindSource) bool { return s.State == model.BindEmpty && s.Path == n.Source }
	own := b.task.bindSource(n.Source, b.task.slot.Node)
	folders := filter(slices.Concat(n.anchors, []model.BindSource{own}, sources), func(s model.BindSource) bool {
		return isFolder(s) && s.Path == n.Source
	})
	hasStarted := b.task.slot.Used || b.task.slot.LocalBinds != nil
	switch {
	case n.ReadOnly || n.CreateSource:
		return nil
	case folders != nil && n.Scratch() && hasStarted,
		folders != nil && (n.isOwn || n.follows) && slices.ContainsFunc(n.anchors, isEmpty),
		folders != nil && b.task.slot.Released:
		return &model.Folder{Path: n.Source, Owner: folders[0].Owner}
	case b.task.slot.Released && !binds.NamesFile(n.Mount) && !n.mustExist: // the only node that had it was removed
		return &model.Folder{Path: n.Source}
	}
	return nil
}

// Holder returns a node that has the only usable copy of files to which the task writes, or "".
func (b *Binds) Holder() model.NodeID {
	for _, n := range b.needs {
		if n.holder != "" {
			return n.holder
		}
	}
	return ""
}

// Check returns the reason why the task would not find its files on a node, or nil.
func (b *Binds) Check(node model.NodeID) error {
	for _, n := range b.needs {
		if err := b.checkNeed(n, node); err != nil {
			return err
		}
	}
	return nil
}

func (b *Binds) checkNeed(n bindNeed, node model.NodeID) error {
	there := b.task.bindSource(n.Source, node)
	isHeldElsewhere := n.holder != "" && n.holder != node
	// On its own node, the task itself names a source that has vanished.
	isOwnNode := n.isOwn && n.anchors[0].Node == node
	switch {
	case there.State == model.BindUnmounted:
		return binds.UnmountedError(n.Source)
	case isHeldElsewhere || !b.reachesAnchor(n, node):
		return model.CauseBindLacking.Of(n.Source).Errorf("it lacks the files that %s has in %s",
			b.task.Finder.Name(n.anchors[0].Node), n.anchors[0].Path)
	case there.State == model.BindMissing && n.mustExist && n.newFolder == nil && !isOwnNode:
		return model.CauseBindLacking.Of(n.Source).Errorf("it lacks %s", n.Source)
	}
	return nil
}

func (b *Binds) reachesAnchor(n bindNeed, node model.NodeID) bool {
	return n.anchors == nil || slices.ContainsFunc(n.anchors, func(a model.BindSource) bool { return b.task.hasFilesOf(a, node) })
}

// NewFolders returns the sources that a node must create for the task.
func (b *Binds) NewFolders(node model.NodeID) (folders []model.Folder) {
	for _, n := range b.needs {
		isOwnNode := n.isOwn && n.anchors[0].Node == node // a new folder would hide a loss
		if n.newFolder != nil && !isOwnNode && b.task.bindSource(n.Source, node).State == model.BindMissing {
			folders = append(folders, *n.newFolder)
		}
	}
	return folders
}

// Rank orders the nodes that Check allows. Lower is better.
func (b *Binds) Rank(node model.NodeID) (rank int) {
	const apart, outdated, missing, otherFiles = 8, 4, 2, 1
	for _, n := range b.needs {
		there := b.task.bindSource(n.Source, node)
		if n.preferred != nil && !slices.Contains(n.preferred, node) {
			rank += apart
		}
		if there.LeftFor != "" {
			rank += outdated
		}
		// Replicas spread, and an empty folder is as good for them as one with files.
		isSingle := !b.task.service.Spec.SpreadsVolumes()
		wantsFiles := n.anchors == nil && !n.Scratch() && b.task.followsData()
		wantsNoFiles := slices.ContainsFunc(n.anchors, func(a model.BindSource) bool { return a.State == model.BindEmpty })
		switch {
		case !exists(there) && n.mustExist:
			rank += missing
		case isSingle && there.State == model.BindEmpty && wantsFiles, there.State == model.BindFilled && wantsNoFiles:
			rank += otherFiles
		}
	}
	return rank
}
