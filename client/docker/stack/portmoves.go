package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/portranges"
	"github.com/swarmnet/swarmnet/internal/spec/protections"
	"github.com/swarmnet/swarmnet/model"
)

// If the files give a port of the routing mesh to another service, a deploy has three stages:
//
//  1. It deploys the takers of such ports, and all else that need not wait, with the ports where they are.
//  2. If that has succeeded, it moves the ports.
//  3. It prunes, and deploys the givers and the services that depend on them.
//
// If the managers would refuse a step, NewPlan plans again without moves. The giver then frees the port first.

// portMoves has the ports that a deploy hands over.
type portMoves struct {
	off  bool // see NewPlan
	list []portMove
	// late are the services of the third stage. pruneLate are those that it removes.
	late      map[*service]bool
	pruneLate map[model.ServiceID]bool
	// obstacle is the reason why the ports cannot move, or empty.
	obstacle string
}

// portMove has the ports that pass from one service to another.
type portMove struct {
	from         ops.Service
	giver, taker *service         // giver is nil if from is pruned
	given, taken []model.PortSpec // as each of the two has them
}

func (m portMove) changes() (out []Change) {
	for _, r := range portranges.Fold(m.taken) {
		name := r.Published() + "/" + r.First.Protocol.String()
		if at := r.First.HostText(); at != "" {
			name += " on " + at
		}
		out = append(out, Change{Move, kindPort, name, []Field{{"Service", m.from.Spec.Name, m.taker.Spec.Name}}})
	}
	return out
}

func (m portMoves) changes() (out []Change) {
	for _, move := range m.list {
		out = append(out, move.changes()...)
	}
	return out
}

func onMesh(p model.PortSpec) bool { return p.Mode == model.PublishIngress }

// findPortMoves lists the ports that the files give to another service. checkPorts refuses those that their owner keeps.
func (p *Plan) findPortMoves(planned map[string]*service) {
	if p.moves.off {
		return
	}
	type claim struct {
		by   *service
		port model.PortSpec
	}
	claims := map[uint16][]claim{}
	for _, s := range p.services {
		for _, port := range only(s.Spec.UniquePorts(), onMesh) {
			claims[port.Published] = append(claims[port.Published], claim{s, port})
		}
	}
	for _, from := range p.cluster.services {
		giver := planned[strings.ToLower(from.Spec.Name)]
		isPruned := slices.ContainsFunc(p.surplus.services, func(s ops.Service) bool { return s.ID == from.ID })
		if giver == nil && !isPruned {
			continue
		}
		indexOf := map[*service]int{}
		for _, port := range from.IngressPorts() {
			for _, c := range claims[port.Published] {
				if c.by == giver || !c.port.Clashes(port) {
					continue
				}
				if _, listed := indexOf[c.by]; !listed {
					indexOf[c.by] = len(p.moves.list)
					p.moves.list = append(p.moves.list, portMove{from: from, giver: giver, taker: c.by})
				}
				m := &p.moves.list[indexOf[c.by]]
				m.given, m.taken = append(m.given, port), append(m.taken, c.port)
			}
		}
	}
}

// isMoved reports whether a port of a service is handed over by the service with a name.
func (m portMoves) isMoved(port model.PortSpec, from string, to *service) bool {
	return onMesh(port) && slices.ContainsFunc(m.list, func(move portMove) bool {
		return move.taker == to && move.from.Spec.Name == from
	})
}

// planPortMoves divides the services among the stages.
func (p *Plan) planPortMoves() {
	if len(p.moves.list) == 0 || len(p.refusals) > 0 {
		return
	}
	p.checkMovedPolicies()
	p.choosePruneLate()
	p.chooseLate()
	for _, late := range only(p.services, func(s *service) bool { return p.moves.late[s] && s.old != nil }) {
		for _, s := range p.services {
			if !p.moves.late[s] && excludes(late.old.Spec, s.Spec) && !excludes(late.Spec, s.Spec) {
				p.moves.obstacle = fmt.Sprintf("%s must stop before %s starts", late.Spec.Name, s.Spec.Name)
			}
		}
	}
	for _, m := range p.moves.list {
		for _, s := range p.services {
			s.getsPorts = s.getsPorts || s == m.taker || s.Spec.Task.SidecarOf() == m.taker.Spec.Name
		}
	}
}

// checkMovedPolicies refuses to move a port out of a network policy, unless the files spell that out.
func (p *Plan) checkMovedPolicies() {
	for _, m := range p.moves.list {
		isRestricted := m.from.Spec.HasPolicy() && (m.giver == nil || m.giver.Spec.HasPolicy())
		if isRestricted && !m.taker.Spec.HasPolicy() && m.taker.Spelled&protections.AllowFrom == 0 {
			p.refuse(m.taker.At("ports"), "port %s comes from service %s, which has a network policy: "+
				"give this one x-swarmnet.allow-from, too", m.changes()[0].Name, m.from.Spec.Name)
		}
	}
}

// choosePruneLate keeps the pruned services until the ports have moved, because a giver may need any of them. Those that
// hold up another service go first, with their sidecars. Their ports are then free, and do not move.
func (p *Plan) choosePruneLate() {
	goesFirst := map[string]bool{}
	for _, gone := range p.surplus.services {
		goesFirst[gone.Spec.Name] = slices.ContainsFunc(p.services, func(s *service) bool {
			awaitsIt := slices.ContainsFunc(s.handovers, func(h handover) bool { return h.from.id == gone.ID })
			return awaitsIt || sharesAddress(gone.Spec, s.Spec)
		})
	}
	pruneLate := map[model.ServiceID]bool{}
	for _, gone := range p.surplus.services {
		pruneLate[gone.ID] = !goesFirst[gone.Spec.Name] && !goesFirst[gone.Spec.Task.SidecarOf()]
	}
	p.moves.list = only(p.moves.list, func(m portMove) bool {
		stays := m.giver != nil || pruneLate[m.from.ID]
		if !stays {
			p.noteClosedPorts([]portMove{m}, m.from.Spec.Name+" must stop first")
		}
		return stays
	})
	if len(p.moves.list) > 0 {
		p.moves.pruneLate = pruneLate
	}
}

// chooseLate puts the givers into the third stage, with the services that need them. A service that a taker needs stays
// in the first.
func (p *Plan) chooseLate() {
	isBinding := func(n need) bool { return !n.frees || !n.Optional } // the others only suggest an order
	early, late := map[*service]bool{}, map[*service]bool{}
	var addEarly func(*service)
	addEarly = func(s *service) {
		if early[s] {
			return
		}
		early[s] = true
		for _, n := range only(s.needs, isBinding) {
			addEarly(n.on)
		}
	}
	for _, m := range p.moves.list {
		addEarly(m.taker)
	}
	for _, s := range p.inOrder() {
		gives := slices.ContainsFunc(p.moves.list, func(m portMove) bool { return m.giver == s })
		needsLate := slices.ContainsFunc(s.needs, func(n need) bool { return isBinding(n) && late[n.on] })
		late[s] = !early[s] && (gives || needsLate)
	}
	p.moves.late = late
}

// excludes reports whether two services may be unable to run at the same time.
func excludes(a, b model.ServiceSpec) bool {
	return sharesAddress(a, b) || len(writesOf("a", a, nil).shared(writesOf("b", b, nil))) > 0
}

// sharesAddress reports whether two services ask for the same static address, or for the same port of their hosts.
func sharesAddress(a, b model.ServiceSpec) bool {
	for _, on := range a.Networks {
		for _, addr := range on.ChosenAddrs {
			if chooses(b, addr) {
				return true
			}
		}
	}
	byNumber := map[uint16][]model.PortSpec{}
	for _, port := range only(a.Ports, func(p model.PortSpec) bool { return p.Published != 0 }) {
		byNumber[port.Published] = append(byNumber[port.Published], port)
	}
	for _, port := range b.Ports {
		rivals := byNumber[port.Published]
		if onMesh(port) { // two ports of the mesh make a move
			rivals = model.HostPorts(rivals)
		}
		if slices.ContainsFunc(rivals, port.Clashes) {
			return true
		}
	}
	return false
}

// noteClosedPorts says why some ports are not handed over.
func (p *Plan) noteClosedPorts(moves []portMove, why string) {
	for _, m := range moves {
		p.Notes = append(p.Notes, fmt.Sprintf("the ports that pass from %s to %s close until that runs: %s",
			m.from.Spec.Name, m.taker.Spec.Name, why))
	}
}

// pruned returns the services that a deploy removes before the first stage, or those that it removes in the third.
func (p *Plan) pruned(late bool) objects {
	return objects{services: only(p.surplus.services, func(s ops.Service) bool { return p.moves.pruneLate[s.ID] == late })}
}

// beforeMoves returns a service as the first stage stores it. It has its ports of today, and the replicas to serve them.
func (p *Plan) beforeMoves(s *service) *service {
	interim := *s
	for _, m := range p.moves.list {
		switch s {
		case m.taker:
			isTaken := countPorts(m.taken)
			interim.Spec.Ports = only(interim.Spec.Ports, func(port model.PortSpec) bool { return isTaken[port] == 0 })
		case m.giver:
			interim.Spec.Ports = slices.Concat(interim.Spec.Ports, m.given)
			interim.Spec.Replicas = max(s.Spec.Replicas, s.old.Spec.Replicas)
		}
	}
	interim.keepPortOrder()
	return &interim
}

// keepPortOrder takes the stored order of the ports if nothing else about them changes. A move does not keep the order of
// the files, and an update for that alone would replace the spec for a rollback.
func (s *service) keepPortOrder() {
	if s.old != nil && maps.Equal(countPorts(s.Spec.Ports), countPorts(s.old.Spec.Ports)) {
		s.Spec.Ports = s.old.Spec.Ports
	}
}

func countPorts(ports []model.PortSpec) map[model.PortSpec]int {
	counts := make(map[model.PortSpec]int, len(ports))
	for _, p := range ports {
		counts[p]++
	}
	return counts
}

// afterMoves returns the services of the third stage. A giver of the first is among them if it still has to shrink.
func (p *Plan) afterMoves() []*service {
	return only(p.inOrder(), func(s *service) bool {
		return p.moves.late[s] || p.beforeMoves(s).Spec.Replicas != s.Spec.Replicas
	})
}

// takePorts moves all ports of each taker at once. It returns these changes.
func (p *Plan) takePorts(ctx context.Context, c ops.Client, begin func(Change)) (changes []ops.Change, _ error) {
	for _, s := range p.services {
		var ports []model.PortSpec
		for _, m := range only(p.moves.list, func(m portMove) bool { return m.taker == s }) {
			ports = append(ports, m.taken...)
			for _, change := range m.changes() {
				begin(change)
			}
		}
		if len(ports) == 0 {
			continue
		}
		taken, err := c.TakePorts(ctx, s.Spec.Name, ports)
		if err != nil {
			return nil, explained("move ports to service "+s.Spec.Name, err)
		}
		changes = append(changes, taken)
	}
	return changes, nil
}

// tryLaterStages makes the calls of the second and third stage, for ops.Client.Check.
func (p *Plan) tryLaterStages(ctx context.Context, c ops.Client) error {
	quiet := func(Change) {}
	if _, err := p.takePorts(ctx, c, quiet); err != nil {
		return err
	}
	for _, s := range slices.Concat(sidecarsFirst(p.pruned(true).services)...) {
		if err := (objects{services: []ops.Service{s}}).removeServices(ctx, c, quiet); err != nil {
			return err
		}
	}
	for _, s := range p.afterMoves() {
		if _, err := s.store(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// deployInStages deploys the services, and moves ports between them.
func (p *Plan) deployInStages(ctx context.Context, to Progress) error {
	if len(p.moves.list) == 0 {
		return p.deployServices(ctx, to)
	}
	first := p.stage(only(p.services, func(s *service) bool { return !p.moves.late[s] }), p.beforeMoves)
	if err := first.deployServices(ctx, to); err != nil {
		if ctx.Err() == nil {
			to.Note("no port has moved")
		}
		return err
	}
	taken, err := p.takePorts(ctx, p.client, to.Begin)
	if err == nil && !to.Detach {
		err = p.client.AwaitPorts(ctx, to.Note, taken...)
	}
	if err == nil {
		err = p.pruned(true).removeServices(ctx, p.client, to.Begin)
	}
	if err != nil {
		return err
	}
	third := p.stage(p.afterMoves(), func(s *service) *service { return new(*s) })
	for _, s := range only(third.services, func(s *service) bool { return s.old != nil }) {
		now, err := p.client.Service(ctx, string(s.old.ID))
		if err != nil {
			return explained("read service "+s.Spec.Name+" again", err)
		}
		if err := s.checkUnchanged(now.Service); err != nil {
			return err
		}
		s.old = &now
		s.keepPortOrder()
	}
	return third.deployServices(ctx, to)
}

// stage returns a plan with copies of some services. They need only each other.
func (p *Plan) stage(services []*service, copyOf func(*service) *service) *Plan {
	part, copies := *p, map[*service]*service{}
	part.services = nil
	for _, s := range services {
		copies[s] = copyOf(s)
		part.services = append(part.services, copies[s])
	}
	for _, s := range part.services {
		s.needs = only(s.needs, func(n need) bool { return copies[n.on] != nil })
		for i, n := range s.needs {
			s.needs[i].on = copies[n.on]
		}
	}
	return &part
}
