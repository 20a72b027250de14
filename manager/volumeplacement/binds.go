package volumeplacement

import (
	"cmp"
	"slices"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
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
	eligible []*model.Node                  // the nodes that meet the task's constraints
	sources  map[string][]*model.BindSource // caches sourcesOf
	needs    []bindNeed
}

// bindNeed is what one mount demands of a node.
type bindNeed struct {
	model.Mount
	anchors []*model.BindSource // if there are none, any files will do
	isOwn   bool                // the anchor is the slot's own node
	follows bool                // the anchors are the nodes of other services
	// holder is the only usable node with the files to which the task writes, or "".
	holder model.NodeID
	// mustExist is set if some node has the source, so that a task need not fail elsewhere. A node may create it instead
	// if newFolder is set.
	mustExist bool
	newFolder *model.Folder
	// preferred has the nodes on which other services use the files.
	preferred []model.NodeID
	// avoided is the state of a source that makes its node a worse choice, if it is not model.BindUnknown.
	avoided model.BindState
}

func (n bindNeed) isOwnNode(node model.NodeID) bool { return n.isOwn && n.anchors[0].Node == node }

// Binds returns the demands of a task's bind mounts. The task need not exist yet. Below model.DataLevel, nodes report no
// sources, and a slot only stays where it is Tied.
func (f Finder) Binds(t *model.Task) Binds {
	if t.Slot == 0 || binds.Watched(t.Spec) == nil {
		return Binds{}
	}
	return f.volumeTaskOf(t).binds()
}

func (vt volumeTask) binds() Binds {
	b := vt.anchorsOf(binds.Watched(vt.Spec))
	if b.needs == nil {
		return b
	}
	b.holdWithSharers()
	b.dropUnreachableWriters()
	for i := range b.needs {
		n := &b.needs[i]
		n.mustExist = !n.CreateSource && slices.ContainsFunc(b.sourcesOf(n.Source), exists)
		n.newFolder = b.folderToCreate(*n)
		n.preferred = b.nodesToShare(*n)
		n.avoided = b.stateToAvoid(*n)
		if !n.isOwn {
			b.noteUnheard(n.Source)
		}
	}
	for _, device := range binds.Devices(vt.Spec) {
		m := model.Mount{Source: device, ReadOnly: true}
		b.needs = append(b.needs, bindNeed{Mount: m, mustExist: slices.ContainsFunc(b.sourcesOf(device), exists)})
	}
	return b
}

// dataBinds is the cheap part of binds: it finds only the holders, and whether the task is Undecided.
func (vt volumeTask) dataBinds() Binds {
	b := vt.anchorsOf(dataMounts(vt.Spec))
	b.holdWithSharers()
	return b
}

// dataMounts returns the bind mounts whose reported files can hold a task.
func dataMounts(t model.TaskSpec) []model.Mount { return filter(binds.Watched(t), binds.MayHoldData) }

// anchorsOf finds the anchors of some mounts of the task, and the holders that follow from their files.
func (vt volumeTask) anchorsOf(mounts []model.Mount) Binds {
	if mounts == nil || vt.service == nil || vt.state.Level() < model.DataLevel {
		return Binds{}
	}
	b := Binds{task: vt, sources: map[string][]*model.BindSource{}}
	b.eligible = slices.AppendSeq(make([]*model.Node, 0, vt.state.NodeCount()), vt.state.Shared().Nodes())
	if placement := vt.Spec.Placement; len(placement.Constraints)+len(placement.Platforms) > 0 {
		matches := placement.Matcher()
		b.eligible = slices.DeleteFunc(b.eligible, func(n *model.Node) bool { return !matches(*n) })
	}
	for _, m := range mounts {
		b.needs = append(b.needs, b.needOf(m))
	}
	return b
}

// sourcesOf returns the records of a path on the eligible nodes.
func (b *Binds) sourcesOf(path string) []*model.BindSource {
	if b.sources[path] == nil {
		sourceOn := func(n *model.Node) *model.BindSource { return b.task.bindSource(path, n.ID) }
		b.sources[path] = ordered.Map(b.eligible, sourceOn)
	}
	return b.sources[path]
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

// sharesFiles reports whether the task needs the files that other tasks write to a mount. A socket has none.
func (b *Binds) sharesFiles(m model.Mount) bool {
	return b.task.followsData() && !slices.ContainsFunc(b.sourcesOf(m.Source), hasState(model.BindSpecial))
}

func (b *Binds) needOf(m model.Mount) bindNeed {
	vt, n := b.task, bindNeed{Mount: m}
	own, hasUsed := vt.usedSource(m)
	mayWriteData := binds.MayHoldData(m) && !vt.isJob && vt.followsData()
	// Files on the slot's own node count, whatever the other nodes have at that path.
	n.isOwn = mayWriteData && hasUsed && own.State != model.BindSpecial
	writesData := n.isOwn || (mayWriteData && b.sharesFiles(m))
	if n.isOwn {
		n.anchors = []*model.BindSource{own}
		b.checkRestoredSlot(m, own)
	} else {
		n.anchors, n.follows = b.firstAnchors(m, writesData)
	}
	if writesData && len(n.anchors) == 1 && b.isOnlyCopy(n.anchors[0]) {
		n.holder = n.anchors[0].Node
	}
	return n
}

// usedSource returns the record of a mount's source on the slot's node, and whether the slot has used it there. A node
// that has not reported a source counts if the slot's last task has found it on a local disk.
func (vt volumeTask) usedSource(m model.Mount) (_ *model.BindSource, used bool) {
	s := vt.bindSource(m.Source, vt.slot.Node)
	hasFiles := s.State == model.BindFilled || s.State == model.BindUnmounted || (s.Remote && exists(s))
	hasNode := vt.slot.Used && vt.slot.Node != "" && !vt.slot.Released
	wasChosen := s.State == model.BindEmpty && !s.Chosen.Before(vt.service.Meta.CreatedAt) // as by a release to that node
	return s, hasNode && (hasFiles || wasChosen || slices.Contains(vt.slot.LocalBinds, m.Source))
}

// checkRestoredSlot sets Undecided if a slot from a backup of the cluster has gone to another node since.
func (b *Binds) checkRestoredSlot(m model.Mount, own *model.BindSource) {
	vt := b.task
	if !vt.isFromBackup() {
		return
	}
	b.noteUnheard(own.Path)
	b.Unheard = cmp.Or(b.Unheard, vt.unreportedNode())
	leftFor := own.LeftFor
	if last := lastChosen(b.sourcesOf(own.Path)); last != nil {
		if vt.hasFilesOf(last, own.Node) {
			return
		}
		isOfOtherSlot := vt.service.Spec.SpreadsVolumes() || slices.ContainsFunc(b.sharersOf(m), isOn(last.Node))
		if own.State != model.BindUnknown && last.Chosen.After(own.Chosen) && !isOfOtherSlot {
			leftFor = vt.Finder.Name(last.Node)
		}
	}
	if leftFor != "" {
		b.Undecided = "it has left the copy of " + own.Path + " on " + vt.Finder.Name(own.Node) + " for " + leftFor
		chosen, _ := vt.state.FindNode(leftFor)
		b.Choice = chosen.ID
	}
}

// firstAnchors returns the anchors of a mount whose slot has none. In this order, they are:
//   - the nodes on which other slots write to it, unless those have no files and the next one has;
//   - the node that was chosen last, as by a service that has been removed;
//   - the nodes that have files there.
func (b *Binds) firstAnchors(m model.Mount, writesData bool) (anchors []*model.BindSource, follows bool) {
	vt, spec := b.task, &b.task.service.Spec
	needsOwnNode := spec.SpreadsVolumes() && wantsPerNodeVolumes(*spec)
	if m.Scratch() || needsOwnNode {
		return nil, false
	}
	sharers := b.sharersOf(m)
	if vt.slot.Released { // it joins those that have gone ahead, but waits for none
		sharers = filter(sharers, func(s *model.BindSource) bool { return takesTasks(vt.state.Shared().Node(s.Node)) })
	}
	if withFiles := filter(sharers, func(s *model.BindSource) bool { return s.State != model.BindEmpty }); withFiles != nil {
		return withFiles, true
	}
	if sharers != nil && !(writesData && b.hasFilesOfLastWriter(m)) {
		return sharers, true
	}
	// An empty folder is no substitute for files beside the stack's file, nor for those on which a job works.
	isBesideStackFile := binds.Relative(*spec) && !spec.SpreadsVolumes()
	isWorkOfJob := vt.isJob && !m.ReadOnly && vt.followsData()
	if needsFiles := writesData || isBesideStackFile || isWorkOfJob; !needsFiles || vt.slot.Released {
		return nil, false
	}
	sources := b.sourcesOf(m.Source)
	filled := filter(sources, func(s *model.BindSource) bool { return s.State == model.BindFilled && s.LeftFor == "" })
	last := lastChosen(sources)
	if last != nil && last.State == model.BindEmpty { // one replica may have written nothing, unlike another
		last = cmp.Or(lastChosen(filled), last)
	}
	switch {
	case !writesData:
		return filled, false
	case spec.SpreadsVolumes():
		return b.anchorsOfReplica(m, filled), false
	case last != nil:
		return []*model.BindSource{last}, false
	case filled != nil:
		return filled, false
	}
	if i := slices.IndexFunc(sources, hasState(model.BindFilled)); i >= 0 {
		b.Undecided = m.Source + " has only an outdated copy, on " + vt.Finder.Name(sources[i].Node)
		b.Choice = sources[i].Node
	}
	return filter(sources, hasState(model.BindUnmounted)), false // an empty folder must not take the place of a share
}

// hasFilesOfLastWriter reports whether the node that was chosen last for a mount has files that no user has left.
func (b *Binds) hasFilesOfLastWriter(m model.Mount) bool {
	last := lastChosen(b.sourcesOf(m.Source))
	return last != nil && last.State == model.BindFilled && last.LeftFor == "" && !b.task.slot.Released
}

// anchorsOfReplica is firstAnchors for one of several replicas. Those of a new service spread over the nodes that have
// files. One that is added later joins the others, unless they have different files already.
func (b *Binds) anchorsOfReplica(m model.Mount, filled []*model.BindSource) []*model.BindSource {
	vt := b.task
	if isAdded := vt.service.SpecVersion > 1; isAdded {
		others := b.slotSources([]sharedFolder{{vt.service, m.Source}})
		differs := func(s *model.BindSource) bool { return !vt.hasFilesOf(others[0], s.Node) }
		if others != nil && !slices.ContainsFunc(others, differs) {
			return others
		}
	}
	wasOfRemovedService := func(s *model.BindSource) bool {
		return !s.Chosen.IsZero() && s.Chosen.Before(vt.service.Meta.CreatedAt)
	}
	// Each start renews the choice of its node, so the nodes of the other replicas count, too.
	if slices.ContainsFunc(filled, wasOfRemovedService) {
		return filter(filled, func(s *model.BindSource) bool { return !s.Chosen.IsZero() })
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
func (b *Binds) folderToCreate(n bindNeed) *model.Folder {
	if n.ReadOnly || n.CreateSource {
		return nil
	}
	slot := b.task.slot
	hasStarted := slot.Used || slot.LocalBinds != nil
	isEmpty := func(s *model.BindSource) bool { return s.State == model.BindEmpty && s.Path == n.Source }
	replacesEmptyFolder := (n.isOwn || n.follows) && slices.ContainsFunc(n.anchors, isEmpty)
	if isHarmless := (n.Scratch() && hasStarted) || replacesEmptyFolder || slot.Released; !isHarmless {
		return nil
	}
	own := []*model.BindSource{b.task.bindSource(n.Source, slot.Node)}
	for _, s := range slices.Concat(n.anchors, own, b.sourcesOf(n.Source)) {
		if isFolder := (s.Owner != model.FolderOwner{}); isFolder && s.Path == n.Source {
			return &model.Folder{Path: n.Source, Owner: s.Owner}
		}
	}
	if slot.Released && !binds.NamesFile(n.Mount) && !n.mustExist { // the only node that had it was removed
		return &model.Folder{Path: n.Source}
	}
	return nil
}

// stateToAvoid returns bindNeed.avoided.
func (b *Binds) stateToAvoid(n bindNeed) model.BindState {
	// Replicas spread, and an empty folder is as good for them as one with files.
	isSingle := !b.task.service.Spec.SpreadsVolumes()
	switch {
	case slices.ContainsFunc(n.anchors, hasState(model.BindEmpty)): // those files would be another service's
		return model.BindFilled
	case n.anchors == nil && isSingle && !n.Scratch() && b.task.followsData():
		return model.BindEmpty
	}
	return model.BindUnknown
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
	mayLackSource := !n.mustExist || n.newFolder != nil || n.isOwnNode(node)
	switch {
	case there.State == model.BindUnmounted:
		return binds.UnmountedError(n.Source)
	case isHeldElsewhere || !b.reachesAnchor(n, node):
		return model.CauseBindLacking.Of(n.Source).Errorf("it lacks the files that %s has in %s",
			b.task.Finder.Name(n.anchors[0].Node), n.anchors[0].Path)
	case there.State == model.BindMissing && !mayLackSource:
		return model.CauseBindLacking.Of(n.Source).Errorf("it lacks %s", n.Source)
	}
	return nil
}

func (b *Binds) reachesAnchor(n bindNeed, node model.NodeID) bool {
	// A node may have several anchors, as for a folder and one within it.
	hasItsFiles := func(a *model.BindSource) bool {
		isLacking := func(o *model.BindSource) bool { return o.Node == a.Node && !b.task.hasFilesOf(o, node) }
		return !isLacking(a) && !slices.ContainsFunc(n.anchors, isLacking)
	}
	return n.anchors == nil || slices.ContainsFunc(n.anchors, isOn(node)) || slices.ContainsFunc(n.anchors, hasItsFiles)
}

// NewFolders returns the sources that a node must create for the task.
func (b *Binds) NewFolders(node model.NodeID) (folders []model.Folder) {
	for _, n := range b.needs {
		hidesLoss := n.isOwnNode(node)
		if n.newFolder != nil && !hidesLoss && b.task.bindSource(n.Source, node).State == model.BindMissing {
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
		switch {
		case !exists(there) && n.mustExist:
			rank += missing
		case there.State == n.avoided && n.avoided != model.BindUnknown:
			rank += otherFiles
		}
	}
	return rank
}
