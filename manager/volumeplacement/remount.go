package volumeplacement

import (
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// An update may give a path in the container another source by accident, as from a second checkout or with an empty
// variable. This file finds such changes. The API then asks the nodes about their folders, and refuses an update that
// would take a running service from its files to none.

// Files says whether the source of a mount has files, as far as the managers' records tell.
type Files uint8

// These are the values of Files.
const (
	FilesUnknown Files = iota // it is a folder, about which its node must be asked, or on a server
	NoFiles
	HasFiles
)

// Store is the source of a mount, with the placeholders replaced.
type Store struct {
	model.Mount
	// Folder is its path on the node, if it is a bind mount, or a volume that binds a folder.
	Folder string
	Files  Files
}

// Remount is the change of the source behind a path of a running task.
type Remount struct {
	Task     *model.Task
	From, To Store
	// Nodes may get the successor. That is the task's node, unless the new constraints exclude it.
	Nodes []model.NodeID
}

// Remounts returns the changes by which the tasks of a service may go from files to none, if it gets the spec next. A
// service without replicas has none, nor has a job, so they may change their sources freely.
func (f Finder) Remounts(s *model.Service, next model.ServiceSpec) (out []Remount) {
	keepsRunning := s.Spec.Mode.PerNode() || (s.Spec.Replicas > 0 && next.Replicas > 0)
	changed := filter(next.Task.Mounts, func(m model.Mount) bool {
		isSame := func(was model.Mount) bool { return was.Target == m.Target && hasSameSource(was, m) }
		return !m.Scratch() && !slices.ContainsFunc(s.Spec.Task.Mounts, isSame)
	})
	if !keepsRunning || s.Spec.Mode.IsJob() || changed == nil {
		return nil
	}
	allowed := f.nodesFor(next)
	for t := range f.state.Shared().TasksByService(s.ID) {
		n, _ := f.state.Node(t.Node)
		if t.Desired > model.DesireRunning || t.Status.State < model.TaskAssigned || n.ID == "" {
			continue
		}
		successor := *t
		successor.Spec = next.Task
		successor.Spec.Mounts = changed
		nodes := allowed
		if slices.Contains(allowed, t.Node) {
			nodes = []model.NodeID{t.Node}
		} else if s.Spec.Mode.PerNode() { // it gets no successor
			continue
		}
		for _, to := range successor.SpecOn(n).Mounts {
			for _, from := range t.SpecOn(n).Mounts {
				if from.Target != to.Target || hasSameSource(from, to) {
					continue
				}
				r := Remount{Task: t, From: f.storeLeft(from, t.Node), To: f.storeTaken(to, &next, t.Node), Nodes: nodes}
				if r.mayLoseData() && (f.isReady(t.Node) || r.mattersWithoutNode()) {
					out = append(out, r)
				}
			}
		}
	}
	return out
}

func hasSameSource(a, b model.Mount) bool {
	if folderOf(a) != "" || folderOf(b) != "" {
		return folderOf(a) == folderOf(b)
	}
	return a.Type == b.Type && a.Source == b.Source
}

// folderOf returns the path on the node that a mount binds, or "".
func folderOf(m model.Mount) string {
	isBind := func(option string) bool { return option == "bind" || option == "rbind" }
	switch {
	case m.Type == model.MountBind:
		return path.Clean(m.Source)
	case m.Volume != nil && path.IsAbs(m.Volume.Device) && slices.ContainsFunc(strings.Split(m.Volume.Options, ","), isBind):
		return path.Clean(m.Volume.Device)
	}
	return ""
}

// storeLeft describes the source that a task has on a node. Only files that it may have written count.
func (f Finder) storeLeft(m model.Mount, node model.NodeID) Store {
	s := Store{Mount: m, Folder: folderOf(m), Files: NoFiles}
	switch c, _ := f.state.Volume(m.Source, node); {
	case m.ReadOnly || m.DockerAPI != "":
	case s.Folder != "":
		if !binds.OfSystem(s.Folder) {
			s.Files = FilesUnknown
		}
	case m.Type == model.MountVolume && c.HasData && !c.Pristine:
		s.Files = HasFiles
	}
	return s
}

// storeTaken describes the source that the successor of a task on a node would get.
func (f Finder) storeTaken(m model.Mount, s *model.ServiceSpec, node model.NodeID) Store {
	counts := func(c *model.VolumeCopy) bool {
		isReachable := c.Node == node || !s.Mode.PerNode() // a slot follows the data
		return isReachable && (c.Remote || c.Lost() || (c.HasData && !c.Pristine))
	}
	store := Store{Mount: m, Folder: folderOf(m)}
	switch {
	case store.Folder == "/": // an empty variable has left it
		store.Files = NoFiles
	case store.Folder != "", m.Type == model.MountTmpfs, m.Volume != nil && m.Volume.Device != "":
	case slices.ContainsFunc(f.state.Shared().Copies(m.Source), counts):
		store.Files = HasFiles
	default:
		store.Files = NoFiles
	}
	return store
}

// mayLoseData reports whether the old source may have files, and the new one none. A tmpfs or a server is no accident.
func (r Remount) mayLoseData() bool {
	mayBeEmpty := r.To.Files == NoFiles || (r.To.Folder != "" && !binds.OfSystem(r.To.Folder))
	return r.From.Files != NoFiles && mayBeEmpty
}

// mattersWithoutNode reports whether the change counts while the task's node is away. It does if the slot waits for its
// data there. The removal of a volume is a way to end that wait, and may leave the image's anonymous one.
func (r Remount) mattersWithoutNode() bool {
	return r.Task.Pinned() && !r.To.Unnamed() && !r.To.Anonymous()
}

// String names the source for a message.
func (s Store) String() string {
	switch {
	case s.Folder != "":
		return s.Folder
	case s.Unnamed() || s.Anonymous():
		return "an anonymous volume"
	}
	return "volume " + s.Source
}
