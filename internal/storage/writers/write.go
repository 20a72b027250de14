// Package writers decides whether two tasks write to the same files, and whether the second must wait. Nodes and
// managers share it, so that they agree. It is pure.
package writers

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/model"
)

// Label allows a volume only one writer. On a container, it applies to all its named volumes. The value false lets a
// second PostgreSQL server start.
const Label = "swarmnet.exclusive"

// Place is a directory, independent of where containers mount it.
type Place struct {
	Store  string // a volume, device or server; empty for the node's own files
	Path   string // absolute, within Store
	Remote bool   // all nodes have the same files
}

// Overlaps reports whether one of the places lies in the other.
func (p Place) Overlaps(o Place) bool {
	return p.Store == o.Store && (within(p.Path, o.Path) || within(o.Path, p.Path))
}

func within(file, dir string) bool { return dir == "/" || strings.HasPrefix(file+"/", dir+"/") }

func placeOf(m model.Mount) Place {
	v := cmp.Or(m.Volume, &model.VolumeOptions{})
	options := strings.Split(v.Options, ",")
	switch {
	case m.Type == model.MountBind:
		return Place{Path: path.Clean(m.Source)}
	case v.Remote():
		server, dir, _ := strings.Cut(strings.TrimPrefix(v.Device, "//"), "/")
		server = strings.Trim(strings.TrimSuffix(server, ":"), "[]")
		for _, option := range options {
			if addr, ok := strings.CutPrefix(option, "addr="); ok {
				server = addr
			}
		}
		return Place{Store: "server " + server, Path: path.Join("/", dir, m.Subpath), Remote: true}
	case slices.Contains(options, "bind") || slices.Contains(options, "rbind"):
		return Place{Path: path.Join(v.Device, m.Subpath)}
	case path.IsAbs(v.Device):
		return Place{Store: "device " + v.Device, Path: path.Join("/", m.Subpath)}
	}
	return Place{Store: "volume " + m.Source, Path: path.Join("/", m.Subpath)}
}

// Write is a writable mount of a named volume, or a writable bind mount.
type Write struct {
	Place
	Mount     model.Mount
	Exclusive bool
	// Shared is set if Label is false.
	Shared bool
	// Postgres is the path in Store of the data directory of the task's PostgreSQL server, or empty.
	Postgres string
}

// String returns the name of the mount for messages.
func (w Write) String() string {
	if w.Mount.Type == model.MountBind {
		return w.Mount.Source
	}
	return volumename.Of(w.Mount)
}

// Strict reports whether the write can be the reason for a Conflict.
func (w Write) Strict() bool { return w.Exclusive || w.Postgres != "" }

// Of returns the writes of a task whose placeholders are replaced. postgresDir is the result of PostgresDir.
func Of(spec model.TaskSpec, postgresDir string) (out []Write) {
	dataMount := ""
	for _, m := range spec.Mounts {
		if target := path.Clean(m.Target); within(postgresDir, target) && len(target) > len(dataMount) {
			dataMount = target
		}
	}
	for _, m := range spec.Mounts {
		volume := m.Type == model.MountVolume && !m.Unnamed()
		bind := m.Type == model.MountBind && !m.BindsDockerSocket()
		if m.ReadOnly || (!volume && !bind) {
			continue
		}
		value, labelled := labelOf(spec, m)
		w := Write{Place: placeOf(m), Mount: m}
		w.Shared = slices.Contains([]string{"false", "0", "no", "off"}, strings.ToLower(value))
		w.Exclusive = volume && labelled && !w.Shared // a mistyped value errs on the safe side
		if path.Clean(m.Target) == dataMount {
			w.Postgres = path.Join(w.Path, strings.TrimPrefix(postgresDir, dataMount))
		}
		out = append(out, w)
	}
	return out
}

func labelOf(spec model.TaskSpec, m model.Mount) (value string, found bool) {
	if m.Volume != nil {
		value, found = m.Volume.Labels[Label]
	}
	if !found {
		value, found = spec.Labels[Label]
	}
	return value, found
}

// Declares reports whether a spec declares a volume exclusive that it writes to.
func Declares(spec model.TaskSpec) bool {
	return slices.ContainsFunc(Of(spec, ""), func(w Write) bool { return w.Exclusive })
}

// OnServer reports whether a spec writes to a volume that all nodes share.
func OnServer(spec model.TaskSpec) bool {
	return slices.ContainsFunc(spec.Mounts, func(m model.Mount) bool { return m.Volume.Remote() && !m.ReadOnly })
}

// Overlap reports whether two tasks on one node may write to the same files.
func Overlap(a, b []Write) bool {
	return slices.ContainsFunc(a, func(w Write) bool {
		return slices.ContainsFunc(b, func(o Write) bool { return w.Overlaps(o.Place) })
	})
}
