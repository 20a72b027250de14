package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// Only data holds a task, and data always does. The judge is a model of the files on the nodes.
func TestTasksStayWithTheirFiles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newFileWorld(t)
		for range rapid.IntRange(5, 30).Draw(t, "steps") {
			w.step()
		}
		w.advance(time.Hour)
		w.checkSlotsRun()
		w.checkUnrelatedChanges()
	})
}

// file is one write to a bind mount or a volume.
type file struct {
	folder string // a path, or the name of a volume
	nodes  map[model.NodeID]bool
	// service and slot have written it. They are zero if no task needs it, as after a release.
	service string
	slot    uint32
	// revision is that from which the managers must expect it: that of its report, or of its writer's stop.
	revision uint64
}

// fileWorld is a cluster whose nodes have all folders, and report each write at once.
type fileWorld struct {
	history
	nodes      []string
	files      []*file
	isLarge    bool // so local folders have no digest
	writesLast map[model.TaskID]bool
	isReleased map[model.TaskID]bool
	assignedAt map[model.TaskID]uint64 // a revision
	stoppedAt  map[model.TaskID]uint64 // the revision in which it was told to stop
	lastNode   map[string]model.NodeID // by model.SlotID
	// releasedSlots have been released, and have not started since. waived has the files that their tasks may lack.
	releasedSlots map[string]bool
	waived        map[model.TaskID][]*file
}

const sharedFolder = "/nfs/media"

var localFolders = []string{"/app/data", "/app/data/sub", "/app/other", "/app/logs"}

func newFileWorld(t *rapid.T) *fileWorld {
	w := &fileWorld{
		history: history{t, newCluster(t)}, isLarge: rapid.Bool().Draw(t, "large"),
		writesLast: map[model.TaskID]bool{}, assignedAt: map[model.TaskID]uint64{}, stoppedAt: map[model.TaskID]uint64{},
		isReleased: map[model.TaskID]bool{}, lastNode: map[string]model.NodeID{},
		releasedSlots: map[string]bool{}, waived: map[model.TaskID][]*file{},
	}
	w.do("init history=%s", w.pick("history", "0", "5"))
	for range 3 {
		w.addNode()
	}
	for _, name := range []string{"a", "b", "c"}[:rapid.IntRange(1, 3).Draw(t, "services")] {
		w.create(name)
	}
	w.settle()
	return w
}

func (w *fileWorld) do(format string, values ...any) {
	w.t.Logf(format, values...)
	w.c.do(format, values...)
}

func (w *fileWorld) failf(format string, values ...any) {
	w.t.Fatalf("%s\n%s", fmt.Sprintf(format, values...), strings.Join(w.c.show("history", ""), "\n"))
}

func (w *fileWorld) addNode() {
	w.nodes = append(w.nodes, fmt.Sprint("n", len(w.nodes)+1))
	w.do("node create %s", w.nodes[len(w.nodes)-1])
	w.updateDisks()
}

func (w *fileWorld) create(name string) {
	mounts := w.pick("mounts", "/app/data", "/app/data", "/app/data:ro", "/app/data/sub", "/app/data/sub:ro", "/app/other",
		"/app/other,/app/data:ro", "/app/other,/app/data", "/app/logs@/var/log", sharedFolder, "anonymous@/data",
		"anonymous@/tmp", "anonymous@/data,/app/data", "/app/data,"+name+"{{.Task.Slot}}")
	kind := w.pick("kind", "replicas=1", "replicas=1", "replicas=1 order=start-first", "replicas=2", "sidecar")
	if _, hasOwner := w.c.s.ServiceByName("a"); kind == "sidecar" && hasOwner {
		kind = "network-mode=service:a"
	} else if kind == "sidecar" {
		kind = "replicas=1"
	}
	w.do("service create %s %s bind=(%s) label=%s:app", name, kind, mounts, labelStack)
}

func (w *fileWorld) step() {
	node, service := w.pick("node", w.nodes...), w.pick("service", "a", "b", "c")
	v, exists := w.c.s.ServiceByName(service)
	switch w.pick("step", "write", "write", "write at exit", "edit", "crash", "node", "node", "node", "join", "update",
		"update", "recreate", "release", "time") {
	case "write":
		w.withRunningTask(w.write)
	case "write at exit":
		w.withRunningTask(func(t model.Task) {
			w.t.Logf("%s will write at its exit", t.SlotName())
			w.writesLast[t.ID] = true
		})
	case "edit":
		w.editEverywhere(w.pick("folder", localFolders...))
	case "crash":
		w.withRunningTask(func(t model.Task) {
			w.t.Logf("%s crashes", t.SlotName())
			w.end(t)
			w.c.do("task report %s failed", t.ID)
		})
	case "node":
		w.changeNode(node)
	case "join":
		if len(w.nodes) < 5 {
			w.addNode()
		}
	case "update":
		if exists {
			w.do("service update %s %s", service, w.pick("setting", "env=1", "env=2", "replicas=0", "replicas=1",
				"replicas=3", "constraint=node.hostname!="+node, "constraint=node.hostname!=none"))
		}
	case "recreate":
		if exists {
			w.do("service rm %s", service)
			w.settle()
		}
		if _, remains := w.c.s.ServiceByName(service); !remains {
			w.create(service)
		}
	case "release":
		if n, _ := w.c.s.Node(nodeID(node)); exists && n.Status.State == model.NodeReady {
			w.release(v, model.NodeID(w.pick("to", "", string(nodeID(node)))))
		}
	case "time":
		w.t.Log("advance 1m")
		w.advance(time.Minute)
	}
	w.c.do("pass 1s")
	if w.pick("pace", "settle", "settle", "one round") == "settle" {
		w.settle()
	} else {
		w.t.Log("  (one round)")
		w.round()
	}
}

func (w *fileWorld) changeNode(name string) {
	n, _ := w.c.s.Node(nodeID(name))
	switch event := w.pick("event", "availability=drain", "availability=active", "connection"); {
	case event != "connection":
		w.do("node update %s %s", name, event)
	case n.Status.State == model.NodeReady:
		w.do("node lost %s", name)
	default:
		w.do("node up %s", name)
		w.reportBinds()
	}
}

func (w *fileWorld) withRunningTask(f func(model.Task)) {
	if tasks := w.runningTasks(); tasks != nil {
		f(tasks[rapid.IntRange(0, len(tasks)-1).Draw(w.t, "task")])
	}
}

func (w *fileWorld) runningTasks() (tasks []model.Task) {
	for t := range w.c.s.Tasks() {
		if n, _ := w.c.s.Node(t.Node); t.Status.State == model.TaskRunning && n.Status.State == model.NodeReady {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

func mountsOf(t model.Task) []model.Mount { return t.SpecOn(model.Node{ID: t.Node}).Mounts }

// write adds a file to some writable mounts of a task.
func (w *fileWorld) write(t model.Task) {
	for _, m := range mountsOf(t) {
		if m.ReadOnly || m.Source == sharedFolder || w.pick("mount", "written", "written", "skipped") == "skipped" {
			continue
		}
		f := &file{folder: m.Source, nodes: map[model.NodeID]bool{t.Node: true}}
		f.revision = cmp.Or(w.stoppedAt[t.ID], w.c.s.Revision()+1)
		if m.Source == "/app/data" {
			f.folder = w.pick("folder", "/app/data", "/app/data/sub")
		}
		w.t.Logf("%s writes to %s on %s", t.SlotName(), f.folder, w.nameOf(t.Node))
		if !m.Scratch() && !w.isReleased[t.ID] {
			f.service = t.ServiceName
			f.slot = t.Slot
		}
		w.files = append(w.files, f)
	}
	w.updateDisks()
	w.reportBinds()
	w.reportVolumes(t, "writing")
}

// editEverywhere adds a file on all nodes that are up.
func (w *fileWorld) editEverywhere(folder string) {
	w.t.Logf("edit %s on all nodes", folder)
	f := &file{folder: folder, nodes: map[model.NodeID]bool{}}
	for _, name := range w.nodes {
		if n, _ := w.c.s.Node(nodeID(name)); n.Status.State == model.NodeReady {
			f.nodes[n.ID] = true
		}
	}
	w.files = append(w.files, f)
	w.updateDisks()
	w.reportBinds()
}

// filesIn lists the files that a node has in or below a folder.
func (w *fileWorld) filesIn(folder string, node model.NodeID) (numbers []int) {
	for i, f := range w.files {
		if f.nodes[node] && binds.Within(f.folder, folder) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

func (w *fileWorld) updateDisks() {
	for _, name := range w.nodes {
		for _, folder := range localFolders {
			switch numbers := w.filesIn(folder, nodeID(name)); {
			case numbers == nil:
				w.c.disks.put(folder, nodeID(name), "empty")
			case w.isLarge:
				w.c.disks.put(folder, nodeID(name), "large")
			default:
				w.c.disks.put(folder, nodeID(name), fmt.Sprint(numbers))
			}
		}
	}
}

func (w *fileWorld) reportBinds() {
	if cmds := w.c.bindReports(w.c.s.BindPaths()); cmds != nil {
		must(w.c.propose(cmds...))
	}
}

func (w *fileWorld) reportVolumes(t model.Task, flags string) {
	for _, m := range mountsOf(t) {
		pristine := ""
		if m.Anonymous() && w.filesIn(m.Source, t.Node) == nil {
			pristine = "pristine"
		}
		if m.Type == model.MountVolume {
			w.c.do("volume %s on=%s by=%s %s %s", m.Source, w.nameOf(t.Node), t.SlotName(), flags, pristine)
		}
	}
}

func (w *fileWorld) end(t model.Task) {
	if w.writesLast[t.ID] {
		w.write(t)
	}
	w.reportVolumes(t, "")
}

// release gives up the files of the slots that a release names, and of their owners and sidecars.
func (w *fileWorld) release(v model.Service, to model.NodeID) {
	cmds, err := w.c.release(state.ReleaseSlot{Service: v.ID, Slot: 1, Node: to, Stop: true})
	if err != nil || cmds == nil {
		return
	}
	w.t.Logf("release %s.1 to %q", v.Spec.Name, w.nameOf(to))
	must(w.c.propose(cmds...))
	for _, cmd := range cmds {
		released := cmd.(state.ReleaseSlot)
		service := w.c.s.Shared().Service(released.Service)
		for _, member := range append(w.c.s.Shared().NetworkGroup(service), service) {
			w.releasedSlots[model.SlotID(member.ID, released.Slot)] = true
			for t := range w.c.s.TasksBySlot(member.ID, released.Slot) {
				w.isReleased[t.ID] = !t.Wanted() || t.Node != to
			}
			for _, f := range w.files {
				writer, exists := w.c.s.ServiceByName(f.service)
				isOfRemovedService := !exists || f.revision < writer.Meta.Created
				if (f.service == member.Spec.Name && f.slot == released.Slot) || isOfRemovedService {
					f.service, f.slot = "", 0
				}
			}
		}
	}
}

func (w *fileWorld) nameOf(id model.NodeID) string {
	n, _ := w.c.s.Node(id)
	return n.Name()
}

// round runs the planners, and then lets the agents stop and start tasks. It reports whether anything has happened.
func (w *fileWorld) round() bool {
	planned := w.c.plan() > 0
	var starting []model.Task
	for t := range w.c.s.Tasks() {
		if _, known := w.assignedAt[t.ID]; !known && t.Status.State >= model.TaskAssigned {
			w.assignedAt[t.ID] = w.c.s.Revision()
			w.waiveUnreachableFiles(t)
			w.giveUpLostPredecessors(t)
		}
		if _, known := w.stoppedAt[t.ID]; !known && !t.Wanted() {
			w.stoppedAt[t.ID] = w.c.s.Revision()
		}
	}
	for _, t := range w.runningTasks() {
		if t.Desired >= model.DesireShutdown {
			w.end(t)
		}
	}
	for t := range w.c.s.Tasks() {
		if t.Status.State < model.TaskRunning {
			starting = append(starting, t)
		}
		endsUnstarted := t.Status.State >= model.TaskAssigned && t.Status.State < model.TaskRunning && !t.Wanted()
		if endsUnstarted && w.isReady(t.Node) {
			w.reportVolumes(t, "")
		}
	}
	acted := w.c.agents()
	for _, was := range starting {
		if t, _ := w.c.s.Task(was.ID); t.Status.State == model.TaskRunning {
			w.t.Logf("  %s starts on %s", t.SlotName(), w.nameOf(t.Node))
			w.checkStart(t)
			w.reportVolumes(t, "writing")
			w.lastNode[model.SlotID(t.Service, t.Slot)] = t.Node
			delete(w.releasedSlots, model.SlotID(t.Service, t.Slot))
		}
	}
	return w.c.acks() || acted || planned
}

// waiveUnreachableFiles records that the task of a released slot waits for no node, whoever has written the files there.
func (w *fileWorld) waiveUnreachableFiles(t model.Task) {
	if !w.releasedSlots[model.SlotID(t.Service, t.Slot)] {
		return
	}
	for _, f := range w.files {
		if !slices.ContainsFunc(slices.Collect(maps.Keys(f.nodes)), w.takesTasks) {
			w.waived[t.ID] = append(w.waived[t.ID], f)
		}
	}
}

// giveUpLostPredecessors records that a slot has failed over with a task, and so have its sidecars. They cannot need
// what their lost tasks write from now on.
func (w *fileWorld) giveUpLostPredecessors(t model.Task) {
	service := w.c.s.Shared().Service(t.Service)
	for _, member := range append(w.c.s.Shared().NetworkGroup(service), service) {
		for o := range w.c.s.TasksBySlot(member.ID, t.Slot) {
			if o.Node != "" && o.Node != t.Node && !w.isReady(o.Node) {
				w.isReleased[o.ID] = true
			}
		}
	}
}

func (w *fileWorld) isReady(id model.NodeID) bool {
	n, _ := w.c.s.Node(id)
	return n.Status.State == model.NodeReady
}

func (w *fileWorld) takesTasks(id model.NodeID) bool {
	n, _ := w.c.s.Node(id)
	return n.Status.State == model.NodeReady && n.Spec.Availability == model.AvailabilityActive
}

func (w *fileWorld) settle() {
	for range 100 {
		if !w.round() {
			return
		}
	}
	w.failf("the cluster never settles")
}

func (w *fileWorld) advance(d time.Duration) {
	end := w.c.now.Add(d)
	w.settle()
	for next, ok := w.c.due(); ok && next.Before(end); next, ok = w.c.due() {
		w.c.now = next
		w.settle()
	}
	w.c.now = end
	w.settle()
}

// checkStart checks that a task has the files of its slot. If there are none, it needs those of one of the slots that
// write to its folder.
func (w *fileWorld) checkStart(t model.Task) {
	v, lastNode := w.c.s.Shared().Service(t.Service), w.lastNode[model.SlotID(t.Service, t.Slot)]
	for _, m := range mountsOf(t) {
		hasOwnFiles := false
		seesAllOf := map[string]bool{} // by the name of a slot
		for _, f := range w.files {
			switch {
			case f.service == "" || !binds.Within(f.folder, m.Source):
			case f.service == t.ServiceName && f.slot == t.Slot && !m.ReadOnly:
				hasOwnFiles = true
				if !f.nodes[t.Node] && w.isStillNeeded(f, m.Source, v) {
					w.failf("%s starts without its files in %s", t.SlotName(), m.Source)
				}
			case lastNode != "" && !f.nodes[lastNode] && !m.ReadOnly: // this writer has never shared the file
			case slices.Contains(w.waived[t.ID], f):
			case f.service != t.ServiceName && w.isSharedWith(f, t):
				name := fmt.Sprint(f.service, ".", f.slot)
				sees, known := seesAllOf[name]
				seesAllOf[name] = (sees || !known) && f.nodes[t.Node]
			}
		}
		seesOne := len(seesAllOf) == 0 || slices.Contains(slices.Collect(maps.Values(seesAllOf)), true)
		if !hasOwnFiles && !seesOne && !w.hasFilesOfWriter(t, m.Source) && !w.hasOtherData(t) {
			w.failf("%s starts without the files of %v in %s", t.SlotName(), slices.Sorted(maps.Keys(seesAllOf)), m.Source)
		}
	}
}

// isStillNeeded reports whether a slot must have a file that it has written, perhaps in a service that was removed since.
func (w *fileWorld) isStillNeeded(f *file, source string, v *model.Service) bool {
	if f.revision > v.Meta.Created || !strings.HasPrefix(source, "/") {
		return true
	}
	// The nodes remember only which of them was chosen last, and not for which slot.
	isElsewhere := func(o *file) bool { return binds.Overlap(o.folder, source) && !maps.Equal(o.nodes, f.nodes) }
	isReported := func(id model.NodeID) bool {
		record, _ := w.c.s.BindSource(source, id)
		return record.State == model.BindFilled && v.Spec.Task.Placement.Matcher()(*w.c.s.Shared().Node(id))
	}
	return v.Spec.Replicas == 1 && !slices.ContainsFunc(w.files, isElsewhere) &&
		slices.ContainsFunc(slices.Collect(maps.Keys(f.nodes)), isReported)
}

// isSharedWith reports whether a file is that of a present slot, on a node that a task's constraints allow.
func (w *fileWorld) isSharedWith(f *file, t model.Task) bool {
	writer, exists := w.c.s.ServiceByName(f.service)
	isPresent := exists && f.revision > writer.Meta.Created && f.slot <= max(1, writer.Spec.Replicas)
	isEligible := func(id model.NodeID) bool { return t.Spec.Placement.Matcher()(*w.c.s.Shared().Node(id)) }
	wasExpected := f.revision <= w.assignedAt[t.ID]
	return isPresent && wasExpected && slices.ContainsFunc(slices.Collect(maps.Keys(f.nodes)), isEligible)
}

// hasFilesOfWriter reports whether a task's node has files in a folder, and the same ones as the slot of another service
// that writes to it. The writers may be on several nodes. If no node has reported files there, any of them will do.
func (w *fileWorld) hasFilesOfWriter(t model.Task, folder string) bool {
	isThere := func(sl model.Slot) bool { return slices.Equal(w.filesIn(folder, sl.Node), w.filesIn(folder, t.Node)) }
	hasReportedFiles := func(node string) bool {
		record, _ := w.c.s.BindSource(folder, nodeID(node))
		return record.State == model.BindFilled
	}
	for v := range w.c.s.Services() {
		writes := v.ID != t.Service && binds.WritesTo(v.Spec.Task, folder)
		if writes && slices.ContainsFunc(slices.Collect(w.c.s.Slots(v.ID)), isThere) {
			return w.filesIn(folder, t.Node) != nil || !slices.ContainsFunc(w.nodes, hasReportedFiles)
		}
	}
	return false
}

// hasOtherData reports whether a task may be on its node because of the files in another mount.
func (w *fileWorld) hasOtherData(t model.Task) bool {
	hasFiles := func(m model.Mount) bool { return !m.ReadOnly && w.filesIn(m.Source, t.Node) != nil }
	slot, _ := w.c.s.Slot(t.Service, t.Slot)
	return slot.Used && slices.ContainsFunc(mountsOf(t), hasFiles)
}

// mayBeHeld reports whether a service, or one that it must run beside, has a named volume or files that some node lacks.
func (w *fileWorld) mayBeHeld(v *model.Service, seen map[model.ServiceID]bool) bool {
	if seen[v.ID] {
		return false
	}
	seen[v.ID] = true
	for slot := range max(1, v.Spec.Replicas) {
		for _, m := range mountsOf(v.NextTask(slot + 1)) {
			isData := func(f *file) bool {
				return binds.Within(f.folder, m.Source) && (w.isLarge || len(f.nodes) < len(w.nodes))
			}
			isNamed := m.Type == model.MountVolume && !m.Anonymous()
			if isNamed || (!m.Scratch() && slices.ContainsFunc(w.files, isData)) {
				return true
			}
		}
	}
	for o := range w.c.s.Shared().Services() {
		sharesFolder := slices.ContainsFunc(binds.Watched(v.Spec.Task), func(m model.Mount) bool {
			return !m.Scratch() && m.Source != sharedFolder && binds.WritesTo(o.Spec.Task, m.Source)
		})
		if (sharesFolder || slices.Contains(w.c.s.Shared().NetworkGroup(v), o)) && w.mayBeHeld(o, seen) {
			return true
		}
	}
	return false
}

// checkSlotsRun checks that each slot without data runs, if some node can take it.
func (w *fileWorld) checkSlotsRun() {
	for v := range w.c.s.Shared().Services() {
		group := append(w.c.s.Shared().NetworkGroup(v), v)
		isUsable := func(name string) bool {
			n, _ := w.c.s.Node(nodeID(name))
			excludes := func(o *model.Service) bool { return !o.Spec.Task.Placement.Matcher()(n) }
			return w.takesTasks(n.ID) && !slices.ContainsFunc(group, excludes)
		}
		if v.Removing || !slices.ContainsFunc(w.nodes, isUsable) || w.mayBeHeld(v, map[model.ServiceID]bool{}) {
			continue
		}
		running := slices.DeleteFunc(w.runningTasks(), func(t model.Task) bool { return t.Service != v.ID || !t.Wanted() })
		if len(running) != int(v.Spec.Replicas) {
			w.failf("%s has no data, but runs %d of %d tasks", v.Spec.Name, len(running), v.Spec.Replicas)
		}
	}
}

// checkUnrelatedChanges checks that a new node and an edit on all nodes replace no task.
func (w *fileWorld) checkUnrelatedChanges() {
	for _, name := range w.nodes {
		if n, _ := w.c.s.Node(nodeID(name)); n.Status.State != model.NodeReady {
			w.do("node up %s", name)
		}
		w.do("node update %s availability=active", name)
	}
	w.advance(2 * time.Minute)
	before := w.runningTasks()
	w.addNode()
	w.editEverywhere("/app/logs")
	w.advance(2 * time.Minute)
	for _, was := range before {
		if t, _ := w.c.s.Task(was.ID); !t.Wanted() {
			w.failf("%s was replaced without a cause: %s", was.SlotName(), t.StopReason)
		}
	}
}
