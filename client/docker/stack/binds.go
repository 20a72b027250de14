package stack

import (
	"context"
	"maps"
	"path"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
)

// A relative bind mount is written for one machine. This file finds the nodes that have its source, and bindplace.go
// keeps the services on them. binddata.go decides instead about the binds that hold data.

// labelBindNode has the id of the only node on which a deploy has placed a service because of its binds. It tells the
// next deploy where the data is, even if that node is down.
const labelBindNode = ownlabels.BindNode

// binder is the state of planning the binds of a stack.
type binder struct {
	*Plan
	survey
}

// bound is a service with the nodes on which it finds its binds.
type bound struct {
	*compose.Service
	was      model.ServiceSpec // zero if it is new
	eligible nodeSet           // by the constraints in the files
	nodes    nodeSet
	cause    *compose.Bind // the first that has narrowed nodes
	create   []compose.Bind
	data     []compose.Bind // see holdsData
	others   []compose.Bind // neither relative nor data
	home     nodeSet        // where it has used its data so far
}

// planBinds rewrites the stack so that each service finds the sources of its binds.
func (p *Plan) planBinds(ctx context.Context) error {
	paths := map[string]bool{}
	for _, s := range p.stack.Services {
		for _, m := range s.Binds {
			paths[m.Source], paths[path.Dir(m.Source)] = true, true
		}
	}
	if len(paths) == 0 {
		return nil
	}
	for _, s := range p.stack.Services {
		for _, device := range devicePaths(s.Spec.Task) {
			paths[device] = true
		}
	}
	v, err := takeSurvey(ctx, p.client, slices.Sorted(maps.Keys(paths)))
	if err == nil {
		err = binder{p, v}.surveyData(ctx)
	}
	if err == nil {
		binder{p, v}.plan()
	}
	return err
}

func devicePaths(t model.TaskSpec) []string {
	if t.Container == nil {
		return nil
	}
	return ordered.Map(t.Container.Devices, func(d model.Device) string { return d.Source })
}

func (b binder) plan() {
	b.stack.Services, b.stack.Secrets = slices.Clone(b.stack.Services), slices.Clip(b.stack.Secrets)
	was := map[string]model.ServiceSpec{}
	for _, s := range b.cluster.services {
		was[s.Spec.Name] = s.Spec
	}
	var all []*bound
	for i := range b.stack.Services {
		s := &bound{Service: &b.stack.Services[i]}
		s.Spec.Labels, s.Spec.Task.Mounts = maps.Clone(s.Spec.Labels), slices.Clone(s.Spec.Task.Mounts)
		s.was, s.eligible = was[s.Spec.Name], b.nodes.matching(s.Spec.Task.Placement)
		s.nodes = s.eligible
		if len(s.eligible) == 0 { // the scheduler explains that
			continue
		}
		for _, m := range s.Binds {
			switch {
			case b.holdsData(s, m):
				s.data = append(s.data, m)
			case m.Relative:
				b.locate(s, m)
			default:
				s.others = append(s.others, m)
			}
		}
		b.checkSources(s)
		if slices.ContainsFunc(s.data, s.hasUsed) {
			s.home = b.homeOf(s.was)
		}
		all = append(all, s)
	}
	for len(all) > 0 && len(b.refusals) == 0 {
		var group []*bound
		group, all = firstGroup(all)
		b.place(group)
		for _, s := range group {
			b.planOthers(s)
			if s.waitsForData() {
				s.Spec.Task.NodeLoss.Action = model.NodeLossWait
			}
		}
	}
}

// checkSources speaks of folders that are not the ones that a user may expect, as with deploys from two checkouts.
func (b binder) checkSources(s *bound) {
	for _, m := range s.Binds {
		exists := slices.ContainsFunc(b.nodes, b.is(m.Source, unknown, empty, present)) // otherwise it is refused
		if former := s.formerSource(m); former != "" && exists && !m.ReadOnly && !binds.OfSystem(m.Source) {
			b.warn(m.Place, "%s changes from %s to %s, and the files stay behind: a named volume is the same from "+
				"every directory", m.Target, former, m.Source)
		}
		if m.Relative && b.client.Remote != nil && slices.Contains(s.data, m) {
			b.decide(m.Place, "%s is a path on the node, and not on this machine", m.Source)
		}
	}
}

// bindOf returns a service's bind of a source.
func bindOf(s model.ServiceSpec, source string) (model.Mount, bool) {
	for _, m := range s.Task.Mounts {
		if m.Type == model.MountBind && m.Source == source {
			return m, true
		}
	}
	return model.Mount{}, false
}

// precedent returns a deployed service that binds a source, preferably s itself.
func (b binder) precedent(s *bound, source string) (model.ServiceSpec, bool) {
	if _, ok := bindOf(s.was, source); ok {
		return s.was, true
	}
	for _, other := range b.cluster.services {
		if _, ok := bindOf(other.Spec, source); ok {
			return other.Spec, true
		}
	}
	return model.ServiceSpec{}, false
}

// isHomeOf returns a function that reports whether a deploy has placed a service on a node.
func isHomeOf(s model.ServiceSpec) func(*ops.Node) bool {
	return func(n *ops.Node) bool { return string(n.ID) == s.Labels[labelBindNode] }
}

// locate narrows the nodes of a service to those with a bind's source, or plans to send or to create that.
func (b binder) locate(s *bound, m compose.Bind) {
	if old, _ := bindOf(s.was, m.Source); old.CreateSource && s.Spec.Mode.PerNode() {
		s.letCreate(m)
		return
	}
	holders := b.holders(s, m)
	content, ref, sendable := m.AsContent(s.Spec)
	sent := slices.ContainsFunc(s.was.Task.Secrets, func(r model.SecretRef) bool { return r.Name == ref.Name })
	switch left := s.nodes.where(holders.has); {
	case sendable && (sent || len(holders) == 0):
		t := &s.Spec.Task
		t.Mounts = only(t.Mounts, func(other model.Mount) bool { return other.Target != m.Target })
		t.Secrets, b.stack.Secrets = append(slices.Clip(t.Secrets), ref), append(b.stack.Secrets, content)
		b.decide(m.Place, "%s is sent to the nodes as %s %s: deploy again after a change", m.Local, ref.Kind, ref.Name)
	case len(holders) == 0:
		b.planFolder(s, m)
	case len(left) == 0:
		b.refuse(m.Place, "%s is on %s, but the service's other paths are on %s: put them on one node",
			m.Source, holders, s.nodes)
	default:
		if silent := left.where(b.is(m.Source, unknown)); len(silent) > 0 {
			b.warn(m.Place, "cannot ask %s about %s: it is assumed to be there", silent, m.Source)
		}
		if s.cause == nil && len(left) < len(s.nodes) {
			s.cause = &m
		}
		s.nodes = left
	}
}

// holders returns the eligible nodes that have the source of a bind, or that probably do.
func (b binder) holders(s *bound, m compose.Bind) nodeSet {
	earlier, deployed := b.precedent(s, m.Source)
	silent, found := s.eligible.where(b.is(m.Source, unknown)), s.eligible.where(b.is(m.Source, empty, present))
	// A copy that has appeared on another node lacks the later writes.
	if home := s.eligible.where(isHomeOf(earlier)); len(home) > 0 {
		if silent.has(home[0]) || found.has(home[0]) && b.keepsData(s, m) {
			return home
		}
	}
	everywhere := len(found) > 0 && len(found)+len(silent) == len(s.eligible)
	switch {
	case deployed:
		silent = silent.matching(earlier.Task.Placement)
		if used := found.matching(earlier.Task.Placement); len(silent) > 0 { // a new empty folder is no substitute
			found = found.where(func(n *ops.Node) bool { return used.has(n) || b.is(m.Source, present)(n) })
		}
	case everywhere: // a shared file system
	case len(found) == 0 && slices.ContainsFunc(silent, isReady): // they have not answered
	default:
		silent = nil
	}
	if !s.Spec.SpreadsVolumes() {
		found = found.preferring(b.is(m.Source, present))
	}
	return s.eligible.where(func(n *ops.Node) bool { return found.has(n) || silent.has(n) })
}

// keepsData reports whether the source of a bind is one folder that a service of the stack writes to, or has created.
func (b binder) keepsData(s *bound, m compose.Bind) bool {
	old, _ := bindOf(s.was, m.Source)
	writes := func(other compose.Service) bool {
		theirs, ok := bindOf(other.Spec, m.Source)
		return ok && !theirs.ReadOnly
	}
	return !s.Spec.Mode.PerNode() && (old.CreateSource || slices.ContainsFunc(b.stack.Services, writes))
}

// planFolder plans to create the source of a bind, unless an empty folder might take the place of data.
func (b binder) planFolder(s *bound, m compose.Bind) {
	earlier, deployed := b.precedent(s, m.Source)
	elsewhere, silent := b.nodes.where(b.is(m.Source, empty, present)), b.nodes.where(b.is(m.Source, unknown))
	old, _ := bindOf(earlier, m.Source)
	// A folder is only created when the first task starts.
	pending := old.CreateSource && (earlier.Mode.PerNode() || slices.ContainsFunc(b.nodes, isHomeOf(earlier)))
	switch {
	case len(elsewhere) > 0:
		b.refuse(m.Place, "%s is only on %s, which the constraints exclude: copy it to %s",
			m.Source, elsewhere, s.eligible[:1])
	case hostpath.State(m.Local) == present:
		b.refuse(m.Place, "no node has %s: copy it to one; only small files that are mounted with :ro are sent",
			m.Source)
	case len(silent) > 0:
		b.refuse(m.Place, "%s may be on %s, which cannot be asked: wait, or create it on another node",
			m.Source, silent)
	case deployed && !old.CreateSource && earlier.Name == s.Spec.Name && earlier.Labels[labelBindNode] == "":
		b.warn(m.Place, "no node has %s, so new tasks fail: restore it on one, or create it there", m.Source)
	case deployed && !pending:
		b.refuse(m.Place, "no node has %s, which %s uses: restore it on one, or create it there to start empty",
			m.Source, earlier.Name)
	case s.formerSource(m) != "":
		b.refuse(m.Place, "no node has %s, and the service has used %s: move that, or create the new folder",
			m.Source, s.formerSource(m))
	case !mayCreate(m):
		b.refuse(m.Place, "no node has %s: create it first", m.Source)
	case s.Spec.Mode.PerNode():
		s.letCreate(m)
		b.decide(m.Place, "no node has %s: each node gets an empty folder", m.Source)
	default:
		s.create = append(s.create, m)
	}
}

// formerSource returns the source that the deployed service has for the target of a bind, if that is another one.
func (s *bound) formerSource(m compose.Bind) string {
	for _, old := range s.was.Task.Mounts {
		if old.Target == m.Target && old.Type == model.MountBind && old.Source != m.Source {
			return old.Source
		}
	}
	return ""
}

// hasUsed reports whether the deployed service binds the same source.
func (s *bound) hasUsed(m compose.Bind) bool {
	_, ok := bindOf(s.was, m.Source)
	return ok
}

func mayCreate(m compose.Bind) bool {
	return m.CreateSource || (!m.MustExist && !binds.NamesFile(m.Mount))
}

// letCreate makes the node of a task create the source of a bind.
func (s *bound) letCreate(m compose.Bind) {
	for i, has := range s.Spec.Task.Mounts {
		if has.Target == m.Target {
			s.Spec.Task.Mounts[i].CreateSource = true
		}
	}
}
