package simulation

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// volumeModel is what users expect of their volumes: a read returns the last acknowledged write, unless a command said
// otherwise. It sees the specs, the output of commands and the contents of the disks, but no record of the managers.
// Each workload reads at its start, and writes at its start and its end.
type volumeModel struct {
	w         *World
	count     write
	byName    map[string]*expectation
	removedAt map[model.ServiceID]uint64 // revisions
	reserved  *node                      // for the new volumes of the last stack
	// wasRestored is set after a restore, which may bring a slot back as it was before its first start.
	wasRestored bool
}

func newVolumeModel(w *World) volumeModel {
	return volumeModel{w: w, byName: map[string]*expectation{}, removedAt: map[model.ServiceID]uint64{}}
}

// write identifies the contents of a directory.
type write int

// dataset is one sequence of writes.
type dataset struct {
	last  write
	on    *node
	begun time.Duration
	// ofService is set once a service has read or written it.
	ofService bool
	// split is set if a release may have left some of its services with it. The others have gone on without it.
	split bool
}

// expectation is what users know about one name.
type expectation struct {
	// datasets has several only after a command has said so.
	datasets []*dataset
	seen     map[modelSlot]*dataset
	// separate is set once a command has said that some services have a volume of their own under this name.
	separate bool
	// releases counts the commands that have said that the data stays behind. Each allows one other start.
	releases int
	// released has the services of the volume at each of these commands.
	released []model.ServiceSpec
	// releasedSlot is the slot that the last of these commands has named as taking others along, if any.
	releasedSlot string
	// several is set once a slot has rightly got such a volume. Then the name alone no longer tells what a new slot
	// reads.
	several bool
}

type modelSlot struct {
	service model.ServiceID
	number  uint32
}

func (m *volumeModel) of(name string) *expectation {
	if m.byName[name] == nil {
		m.byName[name] = &expectation{seen: map[modelSlot]*dataset{}}
	}
	return m.byName[name]
}

// ending returns the dataset with a last write, or nil.
func (e *expectation) ending(w write) *dataset {
	for _, d := range e.datasets {
		if d.last == w {
			return d
		}
	}
	return nil
}

// dropUnused ends the expectation that services get the data that only sandboxes have used.
func (e *expectation) dropUnused() {
	e.datasets = slices.DeleteFunc(e.datasets, func(d *dataset) bool { return !d.ofService })
}

var (
	saysSeparate = regexp.MustCompile(`(?:cannot share|has a separate|and \S+ share) volume (\w+)`)
	saysLeft     = regexp.MustCompile(`the data of volume (\w+) stays`)
	saysRemains  = regexp.MustCompile(`the separate volume (\w+) on .* remains in use`)
	saysTakes    = regexp.MustCompile(`^(\S+) takes .* along as far as their constraints allow`)
)

// hears takes the output of a command.
func (m *volumeModel) hears(lines []string) {
	releasedSlot := ""
	for _, line := range lines {
		m.w.note("  it says: %s", line)
		if words := saysTakes.FindStringSubmatch(line); words != nil {
			releasedSlot = words[1]
		}
		if words := saysSeparate.FindStringSubmatch(line); words != nil {
			m.separates(words[1])
		}
		if words := saysRemains.FindStringSubmatch(line); words != nil {
			m.of(words[1]).several = true
		}
		if words := saysLeft.FindStringSubmatch(line); words != nil {
			m.release(words[1], releasedSlot)
		}
	}
}

// release records that the user knows of one start without a volume's data.
func (m *volumeModel) release(name, slot string) {
	e := m.of(name)
	if e.releases == 0 {
		e.released = nil
	}
	e.releases++
	e.releasedSlot = slot
	e.released = append(e.released, m.sharing(name)...)
}

// separates records that the user knows of separate volumes of a name.
func (m *volumeModel) separates(name string) {
	m.of(name).separate = true
	m.of(name).dropUnused()
}

// deleted records that a command has named the data on a machine as deleted, replaced or forgotten.
func (m *volumeModel) deleted(n *node, name string) {
	e := m.of(name)
	e.datasets = slices.DeleteFunc(e.datasets, func(d *dataset) bool { return d.on == n })
}

// pruned is deleted for a command that must spare the data of existing services.
func (m *volumeModel) pruned(n *node, name string) {
	e := m.of(name)
	for v := range m.w.truth().Services() {
		d := e.seen[modelSlot{v.ID, 1}]
		uses := !v.Removing && slices.Contains(e.datasets, d) && d.on == n
		if uses && !d.split && e.releases == 0 && !m.failsOver(name) {
			m.w.fail("a prune deletes %s on %s, which %s uses", name, n.name, v.Spec.Name)
		}
	}
	m.deleted(n, name)
}

// moved records that a command has reported a move as complete.
func (m *volumeModel) moved(name string, from, to *node) {
	for _, d := range m.of(name).datasets {
		if d.on == from {
			d.on = to
		}
	}
}

// nowhere is the place of data whose host is lost.
var nowhere = &node{name: "a lost host"}

// outOfReach reports whether the data is on a lost host, or on a disk that is not mounted.
func (d *dataset) outOfReach(volume string) bool {
	return d.on == nowhere || d.on.volumes.dirs[volume].content == 0
}

// lost records that a machine is gone. The data of its services must not be replaced in silence.
func (m *volumeModel) lost(n *node) {
	for name, e := range m.byName {
		e.datasets = slices.DeleteFunc(e.datasets, func(d *dataset) bool { return d.on == n && !d.ofService })
		m.moved(name, n, nowhere)
	}
}

// beforeActivation takes note of a release whose slot has not started yet. If constraints keep other services from
// following that slot, it has a volume of its own, and an activation replaces only one of the volumes.
func (m *volumeModel) beforeActivation(name string) {
	mayPart := slices.ContainsFunc(m.w.nodes, func(n *node) bool { return m.mayStay(name, n) })
	if e := m.of(name); e.releases > 0 && mayPart {
		e.several = true
	}
}

// activated records that services must read an imported copy from now on. It allows them no other start.
func (m *volumeModel) activated(n *node, name string, content write) {
	e := m.of(name)
	// With separate volumes, the model cannot tell which one is replaced, unless the only one is out of reach.
	restoresOnlyDataset := len(e.datasets) == 1 && e.datasets[0].outOfReach(name)
	hasOneVolume := !e.separate && !e.several
	isUnambiguous := restoresOnlyDataset || hasOneVolume
	if isUnambiguous && n.volumes.dirs[name].content == content {
		e.datasets = []*dataset{{last: content, on: n, ofService: true}}
		e.releases = 0
	}
}

// usedByService reports whether a volume has data, and services have used all of it.
func (m *volumeModel) usedByService(name string) bool {
	all := m.of(name).datasets
	return len(all) > 0 && !slices.ContainsFunc(all, func(d *dataset) bool { return !d.ofService })
}

// wanted reports whether users expect a task to run. Its node may not have heard of their last command yet, such as
// the restore of a backup in which the task has no node.
func (m *volumeModel) wanted(t model.Task) bool {
	now, exists := m.w.truth().Task(t.ID)
	isStillAssigned := exists && now.Wanted() && now.Node == t.Node
	return t.Standalone() || isStillAssigned
}

// sharesName reports whether a task should see the data of other services. Additional replicas have their node's.
func sharesName(t model.Task, name string) bool { return t.Slot <= 1 || name[len(name)-1] == '2' }

func (m *volumeModel) starts(l *workload) {
	truth := m.w.truth()
	v, _ := truth.Service(l.task.Service)
	if v.Spec.Mode.IsJob() {
		m.w.after(2*time.Second, func() { l.end(0) })
	}
	if !m.wanted(l.task) {
		return
	}
	for _, id := range sorted(l.n.loads) {
		o := l.n.loads[id]
		was, exists := truth.Service(o.task.Service)
		isRemoved := !exists || was.Removing
		replaced := isRemoved && m.removedAt[o.task.Service] < v.Meta.Created
		shared := func(name string) bool { return slices.Contains(o.task.Spec.WritableVolumes(), name) }
		if o.there() && replaced && slices.ContainsFunc(l.task.Spec.WritableVolumes(), shared) {
			m.w.fail("%s starts beside %s, whose service was removed", l.task.SlotName(), o.task.SlotName())
		}
	}
	m.readsAll(l.task, l.n)
}

func (m *volumeModel) readsAll(t model.Task, n *node) {
	for _, u := range t.Spec.LocalVolumes() {
		if sharesName(t, u.Name) {
			m.reads(t, n, u.Name)
		}
	}
}

func (m *volumeModel) reads(t model.Task, n *node, name string) {
	e := m.of(name)
	slot := modelSlot{t.Service, t.Slot}
	// The managers may have placed the task before they could hear of a sandbox's first write.
	isUnheardOf := func(d *dataset) bool {
		return !t.Standalone() && !d.ofService && d.on != n && m.w.now-d.begun < sandboxPause
	}
	e.datasets = slices.DeleteFunc(e.datasets, isUnheardOf)
	expected := e.datasets
	isNew := t.Standalone() || !slices.Contains(e.datasets, e.seen[slot])
	if !isNew {
		expected = []*dataset{e.seen[slot]}
	}
	got := e.ending(n.volumes.dirs[name].content)
	mayBeNew := isNew || m.wasRestored
	mayBeOwn := mayBeNew && e.separate && m.mayHaveOwn(t, expected)
	mayLeaveData := e.releases > 0 || mayBeOwn
	if got != nil && got.on != n && mayLeaveData { // an equal copy, which goes its own way from now on
		got = nil
	}
	mayPart := e.releases > 0 && m.mayStay(name, n)
	// The released slot parts from those that cannot follow it, even if it finds the data that it has had before.
	isReleasedSlot := mayPart && t.SlotName() == e.releasedSlot
	maySeparate := mayPart || mayBeOwn
	beginsOwnDataset := got == nil && maySeparate
	if isReleasedSlot || beginsOwnDataset {
		e.several = true
	}
	switch {
	case len(expected) == 0 || slices.Contains(expected, got):
	case isNew && e.several && e.releases == 0, !slices.ContainsFunc(expected, isWhole):
	case mayBeOwn:
		e.several = true
	case m.failsOver(name):
		m.leave(name, expected)
	case e.releases > 0:
		e.releases--
		m.leave(name, expected)
	default:
		m.w.fail("%s reads write %d of %s on %s, but the last one is %d on %s",
			t.SlotName(), n.volumes.dirs[name].content, name, n.name, expected[0].last, expected[0].on.name)
	}
	if got != nil {
		got.on = n
		got.ofService = got.ofService || !t.Standalone()
	}
	e.seen[slot] = got
}

func isWhole(d *dataset) bool { return !d.split }

// leave drops datasets after a start without them, unless some services may still use them.
func (m *volumeModel) leave(name string, left []*dataset) {
	for _, d := range left {
		d.split = true
	}
	if e := m.of(name); !e.several {
		e.datasets = filter(e.datasets, func(d *dataset) bool { return !slices.Contains(left, d) })
	}
}

// mayStay reports whether constraints keep a service of a volume from following a release to a machine.
func (m *volumeModel) mayStay(name string, to *node) bool {
	return slices.ContainsFunc(append(m.sharing(name), m.of(name).released...), func(s model.ServiceSpec) bool {
		return !s.Mode.IsJob() && !allows(s.Task, to)
	})
}

// restored records a restore, which says that services have their earlier settings again. So it brings back services
// that have never known the data of a sandbox, or had another of several volumes.
func (m *volumeModel) restored() {
	m.wasRestored = true
	for name, e := range m.byName {
		m.deleted(nowhere, name) // no node can tell the restored managers of that data
		e.dropUnused()
		if e.several {
			clear(e.seen)
		}
	}
}

// sharing returns the services that mount a volume, or another one of such a service.
func (m *volumeModel) sharing(name string) (specs []model.ServiceSpec) {
	for names, i := []string{name}, 0; i < len(names); i++ {
		for _, v := range withNetworkGroups(m.w.truth().Shared(), nameInSpecs(names[i])) {
			specs = append(specs, v.Spec)
			for _, u := range v.Spec.Task.LocalVolumes() {
				if !slices.Contains(names, u.Name) {
					names = append(names, u.Name)
				}
			}
		}
	}
	return specs
}

// nameInSpecs returns the template for the volume of one slot, such as a2, and any other name as it is.
func nameInSpecs(name string) string {
	if base := strings.TrimRight(name, "12"); base != name {
		return base + slotTemplate
	}
	return name
}

func allows(t model.TaskSpec, n *node) bool {
	return t.Placement.Matcher()(model.Node{Description: n.description()})
}

// mayHaveOwn reports whether a task is a replica, or cannot run where the data is.
func (m *volumeModel) mayHaveOwn(t model.Task, others []*dataset) bool {
	v, _ := m.w.truth().Service(t.Service)
	isReachable := func(d *dataset) bool { return d.on != nowhere && allows(t.Spec, d.on) }
	isKeptAway := t.Spec.Placement.Constraints != nil && !slices.ContainsFunc(others, isReachable)
	return v.Spec.Replicas > 1 || isKeptAway
}

// failsOver reports whether the services of a volume have asked to start without it.
func (m *volumeModel) failsOver(name string) bool {
	return name == cacheVolume || strings.HasPrefix(name, sparePrefix)
}

// writes returns the new contents of a volume. Those of other services only become non-empty.
func (m *volumeModel) writes(t model.Task, n *node, name string) write {
	if topicOf(t.Spec) != sharing {
		return 1
	}
	m.count++
	e := m.of(name)
	d := e.ending(n.volumes.dirs[name].content)
	hasJustRead := m.wanted(t) && sharesName(t, name) && n.loads[t.ID] == nil
	if d != nil && d.on == n {
		d.last = m.count
	} else if hasJustRead {
		d = &dataset{last: m.count, on: n, begun: m.w.now, ofService: !t.Standalone()}
		e.datasets = append(e.datasets, d)
		e.seen[modelSlot{t.Service, t.Slot}] = d
	}
	return m.count
}

// allRead lets each running workload read again, so that none stays on an old copy unnoticed.
func (m *volumeModel) allRead() {
	for _, e := range m.byName {
		e.releases = 0
	}
	for _, n := range m.w.nodes {
		for _, id := range sorted(n.loads) {
			if l := n.loads[id]; l.there() && topicOf(l.task.Spec) == sharing {
				m.readsAll(l.task, n)
			}
		}
	}
}
