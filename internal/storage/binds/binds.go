// Package binds tells from a spec which bind mounts may hold data. It is pure.
package binds

import (
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
)

// Within reports whether a path is a directory itself, or below it.
func Within(p, dir string) bool {
	rest, found := strings.CutPrefix(p, dir)
	return found && (rest == "" || rest[0] == '/')
}

// Overlap reports whether one of two paths is within the other.
func Overlap(a, b string) bool { return Within(a, b) || Within(b, a) }

var (
	systemTrees = strings.Fields(`/dev /proc /sys /lib/modules /usr/lib/modules /etc/localtime /etc/timezone
		/etc/machine-id /run/dbus /run/udev /run/systemd /run/containerd /run/swarmnet /run/user /tmp/.X11-unix`)
	systemPaths = []string{ // without the paths below them
		"/", "/run", "/etc/hostname", "/etc/hosts", "/etc/os-release", "/etc/resolv.conf",
		"/var/lib/docker", "/var/lib/docker/containers", model.DockerVolumes,
	}
)

// OfSystem reports whether a path is, by its name, a socket, a device or another part of each node's system. Such
// a path is not data: it keeps no task on a node, and is neither backed up nor restored.
func OfSystem(source string) bool {
	if Within(source, "/var/run") {
		source = strings.TrimPrefix(source, "/var")
	}
	socket := slices.Contains([]string{".sock", ".socket"}, path.Ext(source))
	inTree := slices.ContainsFunc(systemTrees, func(dir string) bool { return Within(source, dir) })
	return socket || inTree || slices.Contains(systemPaths, path.Clean(source))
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

// Relative reports whether a service is marked as having been written for one machine.
func Relative(s model.ServiceSpec) bool { return s.Labels[ownlabels.RelativeBinds] == "true" }

// Watched returns the bind mounts about whose sources the nodes report. Sources with placeholders differ between tasks,
// so they are left out.
func Watched(t model.TaskSpec) (mounts []model.Mount) {
	for _, m := range t.Mounts {
		isPlainPath := len(m.Source) <= limits.PathBytes && !strings.Contains(m.Source, "{{")
		if m.Type == model.MountBind && isPlainPath && !OfSystem(m.Source) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// MayHoldData reports whether m is a bind mount whose files can keep a task on its node.
func MayHoldData(m model.Mount) bool {
	return m.Type == model.MountBind && !m.ReadOnly && !OfSystem(m.Source) && !m.Scratch()
}

// AsksForFailover reports whether a user wants a task to start elsewhere, whatever its files.
func AsksForFailover(t model.TaskSpec) bool {
	loss := t.NodeLoss
	return !loss.Implied && (loss.Action == model.NodeLossReplace || loss.Action == model.NodeLossFence)
}

// FollowsData reports whether the replicas of a service stay with the files of their bind mounts.
func FollowsData(s model.ServiceSpec) bool {
	return !AsksForFailover(s.Task) && !Shared(s) && !s.Mode.PerNode()
}

// Devices returns the device files of a task with Watched mounts. Its folders are of no use on a node without them.
func Devices(t model.TaskSpec) (paths []string) {
	if t.Container == nil || Watched(t) == nil {
		return nil
	}
	for _, d := range t.Container.Devices {
		paths = append(paths, d.Source)
	}
	return paths
}

// Paths returns the paths that decide the nodes of a task. The value is set if their files must be compared.
func Paths(t model.TaskSpec) map[string]bool {
	paths := map[string]bool{}
	for _, path := range Devices(t) {
		paths[path] = false
	}
	for _, m := range Watched(t) {
		paths[m.Source] = paths[m.Source] || MayHoldData(m)
	}
	return paths
}

// UnmountedError says why a task does not start on a source with model.BindUnmounted.
func UnmountedError(source string) error {
	c := model.CauseUnmounted.Of(source)
	c.Advice = "mount it, or put a file into that folder to start without it"
	return c.Errorf("the file system of %s is not mounted: %s", source, c.Advice)
}
