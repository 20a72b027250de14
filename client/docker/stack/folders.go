package stack

import (
	"context"
	"errors"
	"slices"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/storage/hostpath"
	"github.com/swarmnet/swarmnet/internal/util/parallel"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The deploy creates missing folders once. If each task did, it would hide the loss of a folder.

// folder is the source of a bind that a deploy prepares on a node. See pb.FindPathsRequest.
type folder struct {
	node           *ops.Node
	path           string
	create, choose bool
}

// checkNewFolder refuses an empty folder that might take the place of data.
func (b binder) checkNewFolder(s *bound, m compose.Bind) {
	silent := s.eligible.where(b.is(m.Source, unknown))
	elsewhere := b.nodes.where(b.is(m.Source, present))
	homeRemoved := s.hasUsed(m) && s.was.Labels[labelBindNode] != ""
	switch {
	case len(silent) == len(s.eligible):
		b.warn(m.Place, "cannot ask %s about %s: it is assumed to be there", silent, m.Source)
	case slices.ContainsFunc(s.eligible, b.is(m.Source, empty)):
		if others := slices.Concat(elsewhere, silent); len(others) > 0 {
			b.warn(m.Place, "%s starts empty, although %s may have data in it", m.Source, others)
		} else if homeRemoved {
			b.warn(m.Place, "%s starts empty, because the node with its data was removed", m.Source)
		}
	case len(silent) > 0:
		b.refuse(m.Place, "%s may be on %s, which cannot be asked: wait, or create it on another node",
			m.Source, silent)
	case len(elsewhere) > 0:
		b.refuse(m.Place, "%s is only on %s, which the constraints exclude: copy it to %s",
			m.Source, elsewhere, s.eligible[:1])
	case homeRemoved:
		b.refuse(m.Place, "no node has %s, which %s uses: restore it on one, or create it there to start empty",
			m.Source, s.Spec.Name)
	case m.Relative && hostpath.State(m.Local) == present:
		b.refuse(m.Place, "no node has %s: copy it to one; only small files that are mounted with :ro are sent",
			m.Source)
	case s.formerSource(m) != "":
		b.refuse(m.Place, "no node has %s, and the service has used %s: move that, or create the new folder",
			m.Source, s.formerSource(m))
	case !mayCreate(m):
		b.refuse(m.Place, "no node has %s: create it first", m.Source)
	}
}

// planData prepares the source of a bind with data on the final nodes of a service.
func (b binder) planData(s *bound, m compose.Bind, nodes nodeSet) {
	for i, has := range s.Spec.Task.Mounts {
		if has.Target == m.Target {
			s.Spec.Task.Mounts[i].CreateSource = false
		}
	}
	b.createOn(s, m, nodes)
	if s.cause == nil && len(nodes) < len(s.eligible) {
		s.cause = &m
	}
	if len(nodes) > 1 || m.ReadOnly {
		return
	}
	home := nodes[0]
	if node := b.about(home, m.Source).GetLeftFor(); node != "" && s.hasUsed(m) && isHomeOf(s.was)(home) {
		b.refuse(m.Place, "%s", binds.LeftError(s.Spec.Name+".1", m.Source, node))
	}
	if b.about(home, m.Source) != nil {
		b.folders = append(b.folders, folder{node: home, path: m.Source, choose: true})
	}
	copies := s.eligible.where(b.is(m.Source, present)).where(func(n *ops.Node) bool {
		return !b.share(n, home, m.Source)
	})
	if len(copies) > 0 && (!s.hasUsed(m) || b.is(m.Source, empty)(home)) {
		b.warn(m.Place, "the service uses %s on %s, and not the other files at that path on %s",
			m.Source, nodes, copies)
	}
}

// createOn plans to create the source of a bind on those of some nodes that lack it.
func (b binder) createOn(s *bound, m compose.Bind, nodes nodeSet) {
	byTask := s.Spec.Mode.PerNode() // a global service also gets future nodes
	if old, _ := bindOf(s.was, m.Source); old.CreateSource && byTask {
		s.letCreate(m)
	}
	lacking := nodes.where(b.is(m.Source, missing))
	if len(lacking) == 0 || !mayCreate(m) {
		return
	}
	b.decide(m.Place, "%s is created on %s as an empty folder", m.Source, lacking)
	if byTask {
		s.letCreate(m)
		return
	}
	for _, n := range lacking {
		b.folders = append(b.folders, folder{node: n, path: m.Source, create: true})
	}
}

// planOthers creates the folders that a service does not follow.
func (b binder) planOthers(s *bound) {
	nodes := b.nodes.matching(s.Spec.Task.Placement)
	for _, m := range s.others {
		if m.CreateSource || binds.OfSystem(m.Source) || b.isSpecial(m.Source) {
			continue
		}
		isNew := !s.hasUsed(m) && !slices.ContainsFunc(b.nodes, b.is(m.Source, present))
		if isNew || s.Spec.Mode.PerNode() {
			b.createOn(s, m, nodes)
		}
	}
}

// prepareFolders creates the planned folders, and records which nodes have the data.
func (p *Plan) prepareFolders(ctx context.Context) error {
	return parallel.Each(p.folders, func(f folder) error {
		id := string(f.node.ID)
		req := &pb.FindPathsRequest{Paths: []string{f.path}, Node: id, Create: f.create, Choose: f.choose}
		found, err := findPaths(ctx, p.client, req)
		if text := found.GetNodes()[id].GetError(); text != "" {
			err = errors.New(text)
		}
		return explained("prepare "+f.path+" on "+f.node.Name(), err)
	})
}

// planMove lets the slots of a service follow a folder that the user has moved. If the group has volumes, the slots
// wait for a decision instead, because those would stay behind.
func (b binder) planMove(s *bound, to *ops.Node, group []*bound) {
	hasVolumes := slices.ContainsFunc(group, func(o *bound) bool { return o.was.Task.LocalVolumes() != nil })
	if s.was.Task.HasData() && !hasVolumes && !b.homeOf(s.was).has(to) {
		b.moved = append(b.moved, s.Spec.Name)
	}
}

// followFolder releases the slots of a stored service to the node that planMove has found.
func (s *service) followFolder(ctx context.Context, c ops.Client) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return
	}
	node := string(binds.Node(s.Spec))
	for slot := range s.old.Spec.Replicas {
		req := &pb.ReleaseSlotRequest{Service: s.Spec.Name, Slot: slot + 1, Node: node, Stop: true}
		_, _ = pb.NewControlClient(conn).ReleaseSlot(ctx, req) // a slot that still waits reports that itself
	}
}
