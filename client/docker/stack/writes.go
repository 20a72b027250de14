package stack

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// writes has the directories that some tasks may change, each with its mount. See directory for the keys.
type writes map[string]model.Mount

// directory returns a path that identifies the files of a mount, or "" if it changes none that outlast its task. A
// device counts instead of the volume's name, because two volumes may lead to the same export.
func directory(m model.Mount) string {
	switch {
	case m.ReadOnly || m.Volume != nil && m.Volume.Type == "tmpfs":
		return ""
	case m.Volume != nil && m.Volume.Device != "":
		device := m.Volume.Device
		if _, addr, ok := strings.Cut(","+m.Volume.Options, ",addr="); ok && strings.HasPrefix(device, ":") {
			addr, _, _ = strings.Cut(addr, ",")
			device = addr + device
		}
		return path.Join(device, m.Subpath)
	}
	return path.Join(m.Source, m.Subpath)
}

// addTask adds the writes of a task on any of the nodes.
func (w writes) addTask(t model.Task, nodes []ops.Node) {
	if len(nodes) == 0 || !slices.ContainsFunc(t.Spec.Mounts, func(m model.Mount) bool {
		return strings.Contains(directory(m), ".Node")
	}) && t.Slot != 0 {
		nodes = make([]ops.Node, 1) // all give the same names
	}
	for _, n := range nodes {
		t.Node = n.ID
		for _, m := range t.SpecOn(n.Node).Mounts {
			if dir := directory(m); dir != "" {
				w[dir] = m
			}
		}
	}
}

// writesOf returns the writes of all tasks that a service may have.
func writesOf(id model.ServiceID, s model.ServiceSpec, nodes []ops.Node) writes {
	w := writes{}
	t := model.Task{ID: model.TaskID(id), Service: id, ServiceName: s.Name, ServiceLabels: s.Labels}
	t.Spec = model.TaskSpec{Mounts: s.Task.Mounts, Templates: s.Task.Templates}
	if s.Mode.PerNode() {
		w.addTask(t, nodes)
		return w
	}
	for t.Slot = 1; t.Slot <= s.Replicas && (t.Slot == 1 || t.Spec.HasPlaceholders()); t.Slot++ {
		w.addTask(t, nodes)
	}
	return w
}

// shared returns the writes of w that are in a directory of other, or that contain one.
func (w writes) shared(other writes) writes {
	out := writes{}
	for dir, m := range w {
		if len(other.around(dir)) > 0 {
			out[dir] = m
		}
	}
	for dir := range other {
		maps.Copy(out, w.around(dir))
	}
	return out
}

// around returns the writes to a directory and to its parents.
func (w writes) around(dir string) writes {
	out := writes{}
	for ; dir != "." && dir != "/"; dir = path.Dir(dir) {
		if m, ok := w[dir]; ok {
			out[dir] = m
		}
	}
	return out
}

// name returns one of the writes for a message, and whether that is a volume. It prefers volumes to bind mounts.
func (w writes) name() (name string, volume bool) {
	for _, dir := range slices.Sorted(maps.Keys(w)) {
		switch m := w[dir]; {
		case m.Type == model.MountVolume:
			return volumename.Of(m), true
		}
		name = dir
	}
	return name, false
}
