package state

import (
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/model"
)

// Each node reports what it has at the sources of all services' bind mounts. Package volumeplacement reads the records.

func (c ReportBinds) apply(x *tx) *Rejection {
	n, r := x.node(c.Node)
	// As with volumes, the records of a suspected clone describe its Original.
	if r != nil || n.Epoch != c.Epoch || n.Original != nil {
		return r
	}
	for _, report := range c.Reports {
		b, isCurrent := x.s.BindSource(report.Path, n.ID)
		if !isCurrent || b.BindReport != report {
			b.Stranded = x.isStranded(b, report, n)
			b.BindReport = report
			put(x, b)
		}
	}
	for _, unused := range c.Unused {
		remove[model.BindSource](x, model.BindSourceID(unused, n.ID))
	}
	return nil
}

// returnTime is the time in which a node that has returned stops its replaced tasks, and reports their last writes.
const returnTime = time.Minute

// isStranded returns BindSource.Stranded for a record that gets a new report. It ends when the folder is emptied, or
// chosen again.
func (x *tx) isStranded(was model.BindSource, now model.BindReport, n model.Node) bool {
	hadWriter := !now.Chosen.IsZero() && now.Chosen.Equal(was.Chosen)
	if now.State != model.BindFilled || now.Remote || !hadWriter {
		return false
	}
	changed := was.State == model.BindEmpty || (was.Digest != "" && was.Digest != now.Digest)
	hasReturned := x.m.At.Before(n.Status.Since.Add(returnTime))
	isLater := func(other *model.BindSource) bool { return other.Chosen.After(now.Chosen) }
	return was.Stranded || (changed && hasReturned && slices.ContainsFunc(x.s.Shared().BindsAt(now.Path), isLater))
}

// BindsAt returns the records of a path, by node id.
func (r Shared) BindsAt(path string) (all []*model.BindSource) {
	for _, it := range r.s.binds.prefix(model.BindSourceID(path, "")) {
		if it.v.Path == path { // a path may contain the separator
			all = append(all, &it.v)
		}
	}
	return all
}

// BindSource returns the record of a path on a node. If there is none, it returns one with model.BindUnknown. isCurrent
// is then false, as it is for a record from a backup.
func (s *State) BindSource(path string, node model.NodeID) (_ model.BindSource, isCurrent bool) {
	id := model.BindSourceID(path, node)
	if b, ok := value(&s.binds, id); ok {
		return b, b.Meta.Updated >= s.recovery().Revision
	}
	return model.BindSource{ID: id, Node: node, Path: path}, false
}

// Bind returns the record with an id, or nil.
func (r Shared) Bind(id string) *model.BindSource { return pointer(&r.s.binds, id) }

// BindsByNode iterates over the records of a node.
func (r Shared) BindsByNode(id model.NodeID) iter.Seq[*model.BindSource] {
	return pointersByIndex(r.s, byBindNode, string(id)+sep, &r.s.binds)
}

func bindEntries(_ *State, b model.BindSource, out emitFunc) { out(byBindNode, join(b.Node, b.ID), "") }

// comparedPath is the value of an entry of byBindService whose path needs a digest.
const comparedPath = "c"

// bindPathEntries lists the paths of a service. During a rollout, slots may still get tasks of the previous spec.
func bindPathEntries(v model.Service, out emitFunc) {
	if len(v.Spec.Task.Mounts) == 0 && v.Update.Settled() {
		return
	}
	paths := binds.Paths(v.Spec.Task)
	if v.Previous != nil && !v.Update.Settled() {
		for path, compared := range binds.Paths(v.Previous.Task) {
			paths[path] = paths[path] || compared
		}
	}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		value := ""
		if paths[path] && !v.Spec.Mode.PerNode() {
			value = comparedPath
		}
		out(byBindService, join(path, v.ID), value)
	}
}

// BindPaths returns the paths about which the nodes must report. The value is set if a path needs a digest.
func (s *State) BindPaths() map[string]bool {
	paths := map[string]bool{}
	for key, value := range s.index[byBindService].prefix("") {
		path := key[:strings.LastIndex(key, sep)]
		paths[path] = paths[path] || value == comparedPath
	}
	return paths
}

// IsBindPath reports whether a path is among BindPaths.
func (s *State) IsBindPath(path string) bool { return s.index[byBindService].hasPrefix(path + sep) }

// ServicesByBind returns the services that mount a path, or one above or below it.
func (r Shared) ServicesByBind(source string) (found []*model.Service) {
	found = slices.AppendSeq(found, pointersByIndex(r.s, byBindService, source+"/", &r.s.services))
	for dir := source; dir != path.Dir(dir); dir = path.Dir(dir) {
		found = slices.AppendSeq(found, pointersByIndex(r.s, byBindService, dir+sep, &r.s.services))
	}
	slices.SortFunc(found, func(a, b *model.Service) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return slices.Compact(found)
}
