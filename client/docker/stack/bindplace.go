package stack

import (
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/storage/binds"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// firstGroup returns the first service with all that must be on its node, and the others.
func firstGroup(all []*bound) (group, rest []*bound) {
	group, rest = []*bound{all[0]}, all[1:]
	for i := 0; i < len(group); i++ {
		s := group[i]
		tied := func(other *bound) bool {
			sharesFolder := s.createsFor(other) || other.createsFor(s) || s.sharesData(other)
			return sharesFolder || s.sharesVolume(other) || shareNetwork(s.Spec, other.Spec)
		}
		group = append(group, only(rest, tied)...)
		rest = slices.DeleteFunc(rest, tied)
	}
	return group, rest
}

// createsFor reports whether another service binds a folder that s creates, or one above or below it.
func (s *bound) createsFor(other *bound) bool {
	for _, m := range s.create {
		for _, theirs := range other.Binds {
			if binds.Overlap(m.Source, theirs.Source) {
				return !other.Spec.Mode.PerNode()
			}
		}
	}
	return false
}

// sharesVolume reports whether the scheduler would keep two services together.
func (s *bound) sharesVolume(other *bound) bool {
	for _, u := range s.Spec.Task.LocalVolumes() {
		same := func(theirs model.VolumeUse) bool { return theirs.Name == u.Name && !strings.Contains(u.Name, "{{") }
		if slices.ContainsFunc(other.Spec.Task.LocalVolumes(), same) {
			return !s.Spec.SpreadsVolumes() && !other.Spec.SpreadsVolumes() &&
				slices.ContainsFunc(s.eligible, other.eligible.has)
		}
	}
	return false
}

// place constrains a group of services to the nodes that suit them all. A new folder needs a single node.
func (b binder) place(group []*bound) {
	hasData := slices.ContainsFunc(group, b.locatesData)
	narrowed := func(s *bound) bool { return s.cause != nil || len(s.create) > 0 || s.stays() }
	if !hasData && !slices.ContainsFunc(group, narrowed) {
		return
	}
	nodes, names := b.nodes, strings.Join(ordered.Map(group, func(s *bound) string { return s.Spec.Name }), ", ")
	for _, s := range group {
		nodes = nodes.where(s.nodes.has)
	}
	if hasData {
		nodes = b.withData(nodes, group)
	}
	if len(b.refusals) > 0 {
		return
	}
	if len(nodes) == 0 && len(group) == 1 {
		b.refuse(group[0].At("volumes"), "no node has all the paths of the service: put them on one node")
		return
	}
	if len(nodes) == 0 {
		b.refuse(group[0].At("volumes"), "%s share a folder or a volume, but no node suits them all: "+
			"put their paths on one node, and check their constraints", names)
		return
	}
	if slices.ContainsFunc(group, func(s *bound) bool { return len(s.create) > 0 }) {
		nodes = b.choose(nodes, group)
	}
	if hasData {
		nodes = b.keepWithData(nodes, group)
	}
	where, tell := nodes.String(), b.decide
	if !slices.ContainsFunc(nodes, takesTasks) {
		where += " (not available now: bring it back)"
		tell = b.warn
	}
	for _, s := range group {
		if len(s.Binds) == 0 && !s.Spec.Task.HasData() && s.Spec.Mode.HasSlots() {
			continue // it only shares a network, so the managers take it along
		}
		s.constrain(nodes)
		waits := ""
		if len(nodes) == 1 && s.Spec.Replicas > 1 {
			waits = "; all its replicas wait while that node is down"
		}
		for _, m := range s.create {
			s.letCreate(m)
			tell(m.Place, "no node has %s: it is created on %s, and the service runs only there%s",
				m.Source, where, waits)
		}
		switch {
		case s.cause != nil:
			tell(s.cause.Place, "the service runs only on %s, where %s is%s", where, s.cause.Source, waits)
		case len(s.create) == 0 && len(nodes) < len(s.eligible):
			tell(s.At("volumes"), "the service runs only on %s, because %s share data%s", where, names, waits)
		}
	}
}

// stays reports whether the only node for a service with binds is the one of the last deploy.
func (s *bound) stays() bool {
	return len(s.Binds) > 0 && len(s.nodes) == 1 && isHomeOf(s.was)(s.nodes[0])
}

// choose returns the node for the new folders of a group. An earlier preference outweighs all later ones.
func (b binder) choose(nodes nodeSet, group []*bound) nodeSet {
	for _, s := range group {
		nodes = nodes.preferring(b.homeOf(s.was).has)
		for _, u := range s.Spec.Task.LocalVolumes() {
			nodes = nodes.preferring(func(n *ops.Node) bool { return b.volumes[onNode{n.ID, u.Name}] })
		}
	}
	for _, s := range group {
		for _, m := range slices.Concat(s.others, s.data) {
			nodes = nodes.preferring(b.is(m.Source, empty, present)).preferring(b.is(m.Source, present))
		}
	}
	for _, s := range group {
		nodes = nodes.preferring(func(n *ops.Node) bool { return n.HasDevicesOf(s.Spec.Task) })
		for _, device := range devicePaths(s.Spec.Task) {
			nodes = nodes.preferring(b.is(device, empty, present))
		}
		nodes = b.preferringLANs(nodes, s.Spec)
	}
	nodes = nodes.preferring(takesTasks).preferring(func(n *ops.Node) bool { return n.Description.Containerd != "" })
	if len(nodes) > 1 {
		nodes = nodes.preferring(b.hasRoomFor(group))
	}
	for _, s := range group {
		for _, m := range slices.Concat(s.create, s.data) {
			nodes = nodes.preferring(b.is(path.Dir(m.Source), empty, present))
		}
	}
	return nodes.preferring((*ops.Node).Self)[:1]
}

// hasRoomFor returns a function that reports whether the new services of a group fit on a node.
func (b binder) hasRoomFor(group []*bound) func(*ops.Node) bool {
	req := &pb.FindRoomRequest{}
	for i, s := range b.stack.Services {
		t := s.Spec.Task
		needs := model.ServiceSpec{Replicas: s.Spec.Replicas, Ports: s.Spec.Ports, Task: model.TaskSpec{
			Placement: t.Placement, Resources: t.Resources, Container: t.Container,
		}}
		switch {
		case slices.ContainsFunc(b.cluster.services, func(o ops.Service) bool { return o.Spec.Name == s.Spec.Name }):
		case slices.ContainsFunc(group, func(member *bound) bool { return member.Service == &b.stack.Services[i] }):
			req.Services = append(req.Services, wire.ServiceSpecToProto(needs))
		case binds.Node(s.Spec) != "" && t.Resources.Reservations != model.Resources{}:
			req.Placed = append(req.Placed, wire.ServiceSpecToProto(needs))
		}
	}
	fitting := b.room(req)
	return func(n *ops.Node) bool { return slices.Contains(fitting, string(n.ID)) }
}

// constrain keeps a service on some nodes. Constraints cannot list alternatives, so for several it excludes the others.
func (s *bound) constrain(nodes nodeSet) {
	p := &s.Spec.Task.Placement
	p.Constraints = slices.Clip(p.Constraints)
	if len(nodes) > 1 {
		for _, n := range s.eligible.where(func(n *ops.Node) bool { return !nodes.has(n) }) {
			p.Constraints = append(p.Constraints, "node.id!="+string(n.ID))
		}
		return
	}
	s.Spec.Labels[labelBindNode] = string(nodes[0].ID)
	p.Constraints = append(p.Constraints, "node.id=="+string(nodes[0].ID))
	for _, m := range s.Binds {
		if slices.Contains(s.data, m) {
			continue
		}
		if old, _ := bindOf(s.was, m.Source); old.CreateSource && isHomeOf(s.was)(nodes[0]) {
			s.letCreate(m) // or the second deploy would replace the tasks
		}
	}
}
