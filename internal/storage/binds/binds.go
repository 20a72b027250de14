// Package binds tells which bind mounts hold data, and on which node a deploy keeps a service for them. It is pure.
package binds

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// Within reports whether a path is a directory itself, or below it.
func Within(p, dir string) bool { return strings.HasPrefix(p+"/", dir+"/") }

// Overlap reports whether one of two paths is within the other.
func Overlap(a, b string) bool { return Within(a, b) || Within(b, a) }

// OfSystem reports whether a path is, by its name, a socket, a device or another part of each node's system. Such
// a path is not data: it keeps no task on a node, and is neither backed up nor restored.
func OfSystem(source string) bool {
	const trees = `/dev /proc /sys /lib/modules /usr/lib/modules /etc/localtime /etc/timezone /etc/machine-id
		/run/dbus /run/udev /run/systemd /run/containerd /run/swarmnet /run/user /tmp/.X11-unix`
	single := []string{ // without the paths below them
		"/", "/run", "/etc/hostname", "/etc/hosts", "/etc/os-release", "/etc/resolv.conf",
		"/var/lib/docker", "/var/lib/docker/containers", model.DockerVolumes,
	}
	if Within(source, "/var/run") {
		source = strings.TrimPrefix(source, "/var")
	}
	socket := slices.Contains([]string{".sock", ".socket"}, path.Ext(source))
	inTree := slices.ContainsFunc(strings.Fields(trees), func(dir string) bool { return Within(source, dir) })
	return socket || inTree || slices.Contains(single, path.Clean(source))
}

// NamesFile reports whether both paths of a bind have an extension like app.yml, and unlike conf.d, .ssh and v1.6.
func NamesFile(m model.Mount) bool {
	has := func(p string) bool {
		ext := path.Ext(strings.TrimPrefix(path.Base(p), "."))
		return strings.Trim(ext, ".0123456789") != "" && ext != ".d"
	}
	return has(m.Source) && has(m.Target)
}

// Written returns the sources of the binds in which a task may keep data.
func Written(t model.TaskSpec) (sources []string) {
	for _, m := range t.Mounts {
		if m.Type == model.MountBind && !m.ReadOnly && !OfSystem(m.Source) {
			sources = append(sources, m.Source)
		}
	}
	return sources
}

// WritesTo reports whether a task may keep data in, above or below a path.
func WritesTo(t model.TaskSpec, source string) bool {
	return !OfSystem(source) && slices.ContainsFunc(Written(t), func(own string) bool { return Overlap(own, source) })
}

// Shared reports whether a service is marked as finding the same data on all its nodes.
func Shared(s model.ServiceSpec) bool { return s.Labels[ownlabels.SharedBinds] == "true" }

// Constraint returns the constraint that keeps a service on a node.
func Constraint(node model.NodeID) string { return "node.id==" + string(node) }

// KeptOn reports whether a task has the Constraint for a node.
func KeptOn(t model.TaskSpec, node model.NodeID) bool {
	return slices.Contains(t.Placement.Constraints, Constraint(node))
}

// Node returns the node to which a deploy has constrained a service, or "".
func Node(s model.ServiceSpec) model.NodeID {
	node := model.NodeID(s.Labels[ownlabels.BindNode])
	if !KeptOn(s.Task, node) {
		return ""
	}
	return node
}

// Moved returns a service that has a Node with another one.
func Moved(s model.ServiceSpec, to model.NodeID) model.ServiceSpec {
	s.Task = MovedTask(s.Task, Node(s), to)
	s.Labels = maps.Clone(s.Labels)
	s.Labels[ownlabels.BindNode] = string(to)
	return s
}

// MovedTask returns a task that is constrained to one node instead of another.
func MovedTask(t model.TaskSpec, from, to model.NodeID) model.TaskSpec {
	t.Placement.Constraints = slices.Clone(t.Placement.Constraints)
	for i, c := range t.Placement.Constraints {
		if c == Constraint(from) {
			t.Placement.Constraints[i] = Constraint(to)
		}
	}
	return t
}

// LeftError says that restored managers have put a slot on a folder that it had left for another node.
func LeftError(slot, source, node string) error {
	c := model.CauseAwaitsUser.Of(slot)
	c.Advice = "`swarmnet service release --stop --node " + node + " " + slot + "` returns it there"
	return c.Errorf("%s waits for a decision (it has left this copy of %s for node %s): %s",
		slot, source, node, c.Advice)
}
