package simulation

import (
	"slices"
	"strconv"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// RunWithCutLinks cuts single links, so that some nodes get no current assignments. One worker still reaches all nodes.
// The others must follow the managers by the gossip tables: see tablechecks.go and requests.go.
//
// Every fourth seed closes only the managers' port instead, and begins with more services, some of them protected.
func RunWithCutLinks(seed uint64) (failures, trace []string) {
	w := New(seed, 6).withTables()
	w.stoppedInSession = map[model.TaskID]bool{}
	w.loss = 0.1 * w.rnd.Float64()
	s := &schedule{World: w}
	w.run(4 * time.Second)
	s.user(s.network("app"), s.network("back"))
	w.run(time.Second)
	for i := range 4 {
		s.user(s.create("s" + strconv.Itoa(i)))
	}
	closesPort := seed%4 == 3
	if closesPort {
		s.createProtectedServices()
	}
	w.run(4 * time.Second)
	for range 3 { // still without a fault
		s.user(s.change())
		s.kill(s.anyNode())
		w.run(w.between(0, time.Second))
	}
	w.run(8 * time.Second)
	backup := w.group.truth()

	if closesPort {
		s.closeManagersPort()
	} else {
		s.cutLinks()
	}
	const rounds = 5 // long enough for the reuse of addresses
	restoreIn := w.rnd.IntN(4 * rounds)
	for round := range rounds {
		if round == restoreIn {
			s.restoreWithAllManagers(backup)
		}
		for range 4 {
			w.run(w.between(50*time.Millisecond, 2500*time.Millisecond))
			s.happenWithCutLinks()
		}
		w.run(12 * time.Second)
		w.awaitRepairOfTables()
		w.checkTablesAtRest()
	}
	s.healLinks()
	w.run(30 * time.Second)
	w.rest()
	w.quiet()
	w.checkSetsAreTheManagers()
	return w.failures, w.trace
}

func (s *schedule) anyNode() *node { return s.nodes[s.rnd.IntN(len(s.nodes))] }

// cutLinks parts one or two workers from all managers, or a manager from the others. That one keeps its sessions.
func (s *schedule) cutLinks() {
	s.faults = true
	lost, from := s.nodes[managers+1+s.rnd.IntN(2):], s.nodes[:managers]
	if s.rnd.IntN(3) == 0 {
		lost = []*node{s.anyManager()}
	}
	for _, a := range lost {
		for _, b := range from {
			if a != b {
				s.note("the link between %s and %s is cut", a.name, b.name)
				s.link(a, b).cut, s.link(b, a).cut = true, true
			}
		}
	}
	s.relink()
}

// createProtectedServices creates a chain of services. Most accept only the one before, and some wait for a lost node.
func (s *schedule) createProtectedServices() {
	client := "s0"
	for i := range 5 {
		create := s.create("p" + strconv.Itoa(i)).(state.CreateService)
		spec := &create.Service.Spec
		spec.Replicas = min(spec.Replicas, uint32(1+s.rnd.IntN(2)))
		switch s.rnd.IntN(4) {
		case 0, 1:
			spec.AllowFrom = []string{client}
		case 2:
			spec.AllowFrom = []string{client, outsideClient.String()}
		}
		if s.rnd.IntN(2) == 0 {
			spec.Task.NodeLoss.Action = model.NodeLossWait
		}
		s.user(create)
		client = spec.Name
	}
}

// closeManagersPort ends the sessions of two or three workers, at once or one after the other, and checks the result.
func (s *schedule) closeManagersPort() {
	s.faults = true
	mostPause := time.Duration(s.rnd.IntN(2)) * 8 * time.Second
	for _, n := range s.nodes[managers+s.rnd.IntN(2):] {
		s.note("the managers' port is closed for %s", n.name)
		n.refused = true
		if open := n.daemon.stream; open != nil {
			open.close(open.agentEnd)
		}
		if mostPause > 0 {
			s.run(s.between(0, mostPause))
		}
	}
	s.run(20 * time.Second)
	s.awaitRepairOfTables()
	s.checkTablesAtRest()
}

func (s *schedule) healLinks() {
	s.note("all is healed")
	for _, n := range s.nodes {
		if n.refused { // its given-up tasks end with its next session, and other followers hear of that only by gossip
			s.ended = s.now
		}
		n.refused = false
	}
	for _, from := range s.links {
		for i := range from {
			from[i].cut = false
		}
	}
	s.relink()
}

// happenWithCutLinks performs one random action.
func (s *schedule) happenWithCutLinks() {
	switch n, p := s.anyNode(), s.rnd.IntN(14); {
	case p < 6:
		s.user(s.change())
	case p < 8:
		s.user(s.changePolicy())
	case p < 9:
		s.replaceNetwork()
	case p < 10 && n.manager == nil:
		s.user(s.availability(n))
	case p < 12:
		s.kill(n)
	case n.daemon != nil:
		s.note("the daemon of %s is killed", n.name)
		n.stop()
		s.after(s.between(100*time.Millisecond, 2*time.Second), n.start)
	}
}

// changePolicy lets a service accept only the tasks of one service, or all again.
func (s *schedule) changePolicy() state.Command {
	all := slices.Collect(s.group.truth().Services())
	if len(all) == 0 {
		return nil
	}
	v, client := all[s.rnd.IntN(len(all))], all[s.rnd.IntN(len(all))]
	v.Spec.AllowFrom = []string{client.Spec.Name}
	if s.rnd.IntN(4) == 0 {
		v.Spec.AllowFrom = nil
	}
	return state.UpdateService{ID: v.ID, Spec: v.Spec}
}

// replaceNetwork removes a network with its services. A new one may then get its VNI and its subnet.
func (s *schedule) replaceNetwork() {
	all := slices.DeleteFunc(slices.Collect(s.group.truth().Networks()), func(n model.Network) bool { return n.Spec.Ingress })
	if len(all) == 0 {
		return
	}
	old := all[s.rnd.IntN(len(all))]
	for v := range s.group.truth().ServicesByNetwork(old.ID) {
		s.user(state.RemoveService{ID: v.ID})
	}
	s.run(8 * time.Second)
	s.user(state.RemoveNetwork{ID: old.ID})
	s.run(s.between(time.Second, 40*time.Second))
	s.user(s.network("net" + strconv.Itoa(s.changes)))
	s.run(time.Second)
	s.user(s.create("t" + strconv.Itoa(s.changes)))
}

// restoreWithAllManagers restores a backup, and promotes the former managers again.
func (s *schedule) restoreWithAllManagers(backup *state.State) {
	s.restore(backup)
	for i, n := range s.nodes[1:managers] {
		is, _ := s.group.truth().Node(n.id)
		is.Spec.Role = model.RoleManager
		s.group.commit([]state.Command{
			state.UpdateNode{ID: n.id, Spec: is.Spec}, state.SetRaftID{Node: n.id, RaftID: uint64(managers + 2 + i)},
		})
	}
	for _, n := range s.nodes[:managers] {
		n.manager.view, n.manager.index = s.group.truth(), len(s.group.log)-1
	}
	s.run(10 * time.Second)
}
