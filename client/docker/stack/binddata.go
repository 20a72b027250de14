package stack

import (
	"cmp"
	"context"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	"github.com/swarmnet/swarmnet/model"
)

// A writable bind is data. This file finds the node with that data, and keeps the services there.

// followsData reports whether a service is to stay with its binds, and its file has not decided otherwise.
func followsData(s model.ServiceSpec) bool {
	action := s.Task.NodeLoss.Action
	failsOver := action == model.NodeLossReplace || action == model.NodeLossFence
	return !failsOver && !s.Mode.PerNode()
}

// holdsData reports whether a service must follow a bind, because it or another such service writes there.
func (b binder) holdsData(s *bound, m compose.Bind) bool {
	sameOnAllNodes := binds.Shared(s.Spec) || b.isSpecial(m.Source) || b.isOnServer(m.Source)
	if !followsData(s.Spec) || sameOnAllNodes || b.isAwaited(s, m) {
		return false
	}
	writes := func(other compose.Service) bool {
		return followsData(other.Spec) && binds.WritesTo(other.Spec.Task, m.Source)
	}
	return slices.ContainsFunc(b.stack.Services, writes) || len(b.writers(m.Source)) > 0
}

func (b binder) isSpecial(source string) bool {
	return slices.ContainsFunc(b.nodes, func(n *ops.Node) bool { return b.about(n, source).GetSpecial() })
}

// isOnServer reports whether all nodes that have answered have a source on a network file system.
func (b binder) isOnServer(source string) bool {
	answered := b.nodes.where(b.is(source, missing, empty, present))
	isRemote := func(n *ops.Node) bool { return b.about(n, source).GetRemote() }
	return len(answered) > 0 && len(answered.where(isRemote)) == len(answered)
}

// isAwaited reports whether the user has yet to create an absolute source, and so to choose its node. As in Swarm, the
// tasks fail until then.
func (b binder) isAwaited(s *bound, m compose.Bind) bool {
	found := slices.ContainsFunc(b.nodes, b.is(m.Source, empty, present))
	placed := s.hasUsed(m) && s.was.Task.NodeLoss.Action == model.NodeLossWait // by an earlier deploy
	return !b.stack.Compose && !m.Relative && m.MustExist && !found && !placed
}

// waitsForData reports whether the tasks of a placed service must wait for their node. Otherwise that node decides.
func (s *bound) waitsForData() bool {
	writes := slices.ContainsFunc(s.data, func(m compose.Bind) bool { return !m.ReadOnly })
	return writes && !binds.Shared(s.Spec) && !s.Spec.Mode.IsJob()
}

// writers returns the deployed services of all stacks that keep data in a source, or in a folder above it.
func (b binder) writers(source string) []ops.Service {
	contains := func(dir string) bool { return binds.Within(source, dir) }
	return only(b.cluster.services, func(s ops.Service) bool {
		return followsData(s.Spec) && slices.ContainsFunc(binds.Written(s.Spec.Task), contains)
	})
}

// surveyData adds which nodes share the binds with data, and where services have run.
func (b binder) surveyData(ctx context.Context) error {
	var sources []string
	for _, s := range b.stack.Services {
		for _, m := range s.Binds {
			if b.holdsData(&bound{Service: &s}, m) && !slices.Contains(sources, m.Source) {
				sources = append(sources, m.Source)
			}
		}
	}
	involved := only(b.cluster.services, func(s ops.Service) bool {
		writes := slices.ContainsFunc(sources, func(source string) bool { return binds.WritesTo(s.Spec.Task, source) })
		return writes || Of(s.Spec.Labels) == b.stack.Name
	})
	tasks, errs := parallel.Map(involved, func(s ops.Service) ([]model.Task, error) {
		tasks, err := b.client.Tasks(ctx, ops.TaskSource{Service: string(s.ID)})
		return tasks, unlessGone(err)
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	for i, s := range involved {
		b.addTasks(s, tasks[i])
	}
	if len(b.nodes) == 1 {
		return nil
	}
	return b.ask(ctx, b.client, sources, true)
}

// homeOf returns the node on which a deploy has placed a service, or else those on which it has last run.
func (b binder) homeOf(s model.ServiceSpec) nodeSet {
	if s.Labels[labelBindNode] != "" {
		return b.nodes.where(isHomeOf(s))
	}
	return b.nodes.where(func(n *ops.Node) bool { return b.ran[onNode{n.ID, s.Name}] })
}

// sharesData reports whether two services use one folder. Those that are apart already have one each.
func (s *bound) sharesData(other *bound) bool {
	apart := len(s.home) > 0 && len(other.home) > 0 && !slices.ContainsFunc(s.home, other.home.has)
	for _, m := range s.data {
		for _, theirs := range other.data {
			if binds.Overlap(m.Source, theirs.Source) && !apart {
				return slices.ContainsFunc(s.eligible, other.eligible.has)
			}
		}
	}
	return false
}

// locatesData reports whether anything is known about the data of a service. If not, the scheduler chooses its node.
func (b binder) locatesData(s *bound) bool {
	return slices.ContainsFunc(s.data, func(m compose.Bind) bool {
		return len(s.home) > 0 || slices.ContainsFunc(s.eligible, b.is(m.Source, missing, empty, present))
	})
}

// withData returns those of some nodes that have the data that a group writes, and if possible what it only reads.
func (b binder) withData(nodes nodeSet, group []*bound) nodeSet {
	reaches := func(s *bound, m compose.Bind) func(*ops.Node) bool {
		owners := b.owners(s, m)
		return func(n *ops.Node) bool {
			return slices.ContainsFunc(owners, func(o *ops.Node) bool { return b.share(n, o, m.Source) })
		}
	}
	for _, s := range group {
		for _, m := range s.data {
			if !m.ReadOnly {
				nodes = nodes.where(reaches(s, m))
			}
		}
	}
	for _, s := range group {
		for _, m := range s.data {
			if slices.ContainsFunc(group, func(o *bound) bool { return binds.WritesTo(o.Spec.Task, m.Source) }) {
				continue
			}
			if better := nodes.where(reaches(s, m)); len(better) > 0 {
				nodes = better
			} else {
				b.warn(m.Place, "the service does not see the current %s, which is not with its other data", m.Source)
			}
		}
	}
	return nodes
}

// recorded returns the nodes on which the source of a bind was last used. That may have been by a removed service.
func (b binder) recorded(s *bound, m compose.Bind) nodeSet {
	switch {
	case s.hasUsed(m) && binds.Shared(s.was):
		// A node that has lost the shared storage has an empty mount point.
		used := b.nodes.matching(s.was.Task.Placement)
		return used.preferring(b.is(m.Source, empty, present)).preferring(b.is(m.Source, present))
	case s.hasUsed(m) && !m.ReadOnly && len(s.home) > 0:
		return s.home
	}
	for _, other := range b.writers(m.Source) {
		home := b.homeOf(other.Spec).where(s.eligible.has).where(b.is(m.Source, unknown, empty, present))
		if len(home) > 0 {
			return home
		}
	}
	var last nodeSet
	for _, n := range s.eligible {
		at := b.about(n, m.Source).GetChosen()
		if at != nil && (last == nil || at.AsTime().After(b.about(last[0], m.Source).GetChosen().AsTime())) {
			last = nodeSet{n}
		}
	}
	return last
}

// owners returns the nodes on which a service may use the source of a bind.
func (b binder) owners(s *bound, m compose.Bind) nodeSet {
	recorded := b.recorded(s, m)
	kept := recorded.where(s.eligible.has).where(b.is(m.Source, unknown, empty, present))
	found := s.eligible.where(b.is(m.Source, empty, present))
	filled := found.where(b.is(m.Source, present))
	silent := s.eligible.where(b.is(m.Source, unknown))
	if len(silent) > 0 && !s.hasUsed(m) && len(kept)+len(filled) > 0 {
		b.warn(m.Place, "cannot ask %s, which may have newer data in %s", silent, m.Source)
	}
	gone := len(filled) == 0 && slices.ContainsFunc(recorded, s.eligible.has)
	unused := !s.hasUsed(m) && len(b.writers(m.Source)) == 0
	switch {
	case len(kept) > 0:
		return kept
	case len(recorded) == 0 && len(filled) > 0:
		return filled
	case len(recorded) == 0:
		b.checkNewFolder(s, m)
		return s.eligible
	case gone && unused && mayCreate(m):
		b.warn(m.Place, "%s is gone from %s, which had its data, so it starts empty: if that is a mistake, remove "+
			"the stack and restore the folder", m.Source, recorded)
		return recorded
	case gone:
		b.refuse(m.Place, "%s is gone from %s, which had its data: restore it, or create it there to start empty",
			m.Source, recorded)
	case len(found) == 0:
		b.refuse(m.Place, "%s is only on %s, which the constraints exclude: copy it to %s",
			m.Source, recorded, s.eligible[:1])
	default:
		b.warn(m.Place, "the service leaves %s, which had the data of %s, and uses another node's copy",
			recorded, m.Source)
	}
	return found.preferring(filled.has)
}

// keepWithData returns the final nodes of a group: one, unless they share their storage, or replicas have a copy each.
func (b binder) keepWithData(nodes nodeSet, group []*bound) nodeSet {
	first := b.choose(nodes, group)[0]
	peers := b.nodes.where(func(n *ops.Node) bool {
		return n == first || !slices.ContainsFunc(group, func(s *bound) bool { return !b.isPeer(s, first, n) })
	})
	shared := len(peers) > 1
	switch {
	case shared:
		nodes = peers
	case len(group) == 1 && b.spreads(group[0], nodes):
		s := group[0]
		nodes = s.nodes
		for _, m := range s.data {
			nodes = nodes.preferring(b.is(m.Source, unknown, empty, present))
		}
		b.decide(s.data[0].Place, "each node has its own %s, and each task waits while its node is down",
			s.data[0].Source)
	default:
		nodes = nodeSet{first}
	}
	for _, s := range group {
		for _, m := range s.data {
			b.planData(s, m, nodes)
		}
		if shared {
			s.Spec.Labels[ownlabels.SharedBinds] = "true"
		}
		if len(nodes) == 1 {
			b.planMove(s, first, group)
		}
	}
	return nodes
}

// isPeer reports whether a service finds the same data on n as on first. Without an answer, the last test counts.
func (b binder) isPeer(s *bound, first, n *ops.Node) bool {
	wasPeer := binds.Shared(s.was) && s.was.Task.Placement.Matcher()(n.Node)
	differs := func(m compose.Bind) bool {
		untested := b.about(n, m.Source).GetStorage() == ""
		sharedBefore := untested && wasPeer && s.hasUsed(m) && !b.is(m.Source, missing)(n)
		return !sharedBefore && !b.share(first, n, m.Source)
	}
	return s.nodes.has(n) && len(s.create) == 0 && !slices.ContainsFunc(s.data, differs)
}

// spreads reports whether the replicas of a service have a folder on each of several nodes. Otherwise they share one,
// as in Compose.
func (b binder) spreads(s *bound, nodes nodeSet) bool {
	if !s.Spec.SpreadsVolumes() || len(s.create) > 0 {
		return false
	}
	ownsPort := func(p model.PortSpec) bool { return p.Mode == model.PublishHost && p.Published != 0 }
	needsNodes := s.Spec.Task.Placement.MaxPerNode > 0 || slices.ContainsFunc(s.Spec.Ports, ownsPort)
	first := s.data[0]
	if needsNodes || len(s.home) > 1 || len(nodes.where(b.is(first.Source, present))) > 1 {
		return true
	}
	// Somebody has prepared the folder on several nodes. A service that a deploy has kept on one node stays there.
	prepared := len(s.nodes.where(b.is(first.Source, empty, present))) > 1
	if s.hasUsed(first) {
		return prepared && s.was.Task.Pinned() && binds.Node(s.was) == "" && !binds.Shared(s.was)
	}
	return prepared && len(nodes) > 1
}
