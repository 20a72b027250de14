package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/logclock"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// RunWithData simulates services with volumes and with shared storage beside others. First there are only outages.
// Then users also update, scale, drain, release and restore. See dataChecks for what must hold.
func RunWithData(seed uint64) (failures, trace []string) { return withData(seed).outagesAndUsers() }

func (s *schedule) outagesAndUsers() (failures, trace []string) {
	w := s.World
	s.user(s.network("app"))
	w.run(time.Second)
	s.user(s.dataServices()...)
	w.run(5 * time.Second)

	w.data.onlyOutages = true
	for range 12 {
		s.outage()
		w.run(s.between(0, 8*time.Second))
	}
	w.run(40 * time.Second)
	w.data.onlyOutages = false
	backup := w.group.truth()
	for range 40 {
		switch n := s.nodes[s.rnd.IntN(len(s.nodes))]; s.rnd.IntN(20) {
		case 0:
			s.restore(backup)
		case 1, 2:
			s.user(s.availability(n))
		case 3:
			s.release()
		case 4, 5:
			s.kill(n)
		case 6:
			s.reboot(n)
		case 7, 8, 9, 10, 11, 12:
			s.user(s.updateOrScale())
		default:
			s.outage()
		}
		w.run(s.between(0, 4*time.Second))
	}
	s.recover()
	return w.failures, w.trace
}

// endDrains waits for the end of all outages, and makes all nodes active.
func (s *schedule) endDrains() {
	s.run(40 * time.Second)
	for n := range s.group.truth().Nodes() {
		n.Spec.Availability = model.AvailabilityActive
		s.user(state.UpdateNode{ID: n.ID, Spec: n.Spec})
	}
}

// recover ends all outages and drains, and follows the advice of waiting slots. Then all services must run.
func (s *schedule) recover() {
	s.endDrains()
	s.run(20 * time.Second)
	for quiet, left := 0, 40; quiet < 8 && left > 0 && (s.model != nil || s.data.released); left-- {
		quiet++
		if s.followAdvice() {
			quiet = 0
			s.run(10 * time.Second)
		}
	}
	s.run(40 * time.Second)
	s.data.allRun()
}

// withData returns a cluster of five nodes, whose clocks agree.
func withData(seed uint64) *schedule {
	w := New(seed*3, 5)
	w.data = &dataChecks{w: w, homes: map[string]*node{}, addrs: map[string]string{}}
	for _, n := range w.nodes {
		n.daemon.openVolumes()
	}
	w.run(4 * time.Second)
	return &schedule{World: w}
}

func (s *schedule) dataServices() (cmds []state.Command) {
	app, _ := s.group.truth().NetworkByName("app")
	volume := []model.Mount{{Type: model.MountVolume, Source: "{{.Service.Name}}", Target: "/data"}}
	for _, name := range []string{"db", "members", "fenced", "tied", "everywhere", "web"} {
		spec := model.DefaultServiceSpec()
		spec.Name, spec.Networks = name, []model.NetworkAttachment{{Network: app.ID}}
		spec.Update.Monitor, spec.Update.FailureAction = time.Second, model.FailureContinue
		t := &spec.Task
		t.Container, t.StopGracePeriod, t.Restart.Delay = &model.Container{Image: "x"}, 5*time.Second, 0
		switch name {
		case "db":
			t.Mounts = volume
		case "members":
			t.Mounts, t.Placement.MaxPerNode, spec.Replicas, spec.KeepAddresses = volume, 1, 3, true
		case "fenced":
			t.Mounts = []model.Mount{{Type: model.MountBind, Source: "/shared", Target: "/data"}}
			t.NodeLoss = model.NodeLossPolicy{Action: model.NodeLossFence, FenceAfter: model.MinFenceAfter}
		case "tied":
			t.Placement.Constraints = []string{"node.hostname==n4"}
		case "everywhere":
			spec.Mode, spec.Replicas = model.Global, 0
		case "web":
			spec.Replicas = 3
		}
		v := model.Service{ID: model.ServiceID(s.id("service")), Spec: s.drawAddress(spec)}
		cmds = append(cmds, state.CreateService{Service: v})
	}
	return cmds
}

// outage takes a node's link, its daemon, or both for a time. The workloads go on.
func (s *schedule) outage() {
	n, kind, d := s.nodes[s.rnd.IntN(len(s.nodes))], 1+s.rnd.IntN(3), s.between(time.Second, 30*time.Second)
	s.note("for %v, %s loses its link: %t, its daemon: %t", d.Round(time.Second), n.name, kind&1 != 0, kind&2 != 0)
	if kind&1 != 0 {
		n.side = 1 + n.at
		s.relink()
		s.after(d, func() { n.side = 0; s.relink() })
	}
	if kind&2 != 0 {
		n.stop()
		s.after(d, n.start)
	}
}

// reboot cuts a node's power, in half of the cases some seconds after it has announced that.
func (s *schedule) reboot(n *node) {
	s.note("%s reboots", n.name)
	if is, _ := s.group.truth().Node(n.id); s.rnd.IntN(2) == 0 {
		s.user(state.AnnounceStop{Node: n.id, Epoch: is.Epoch, Host: true})
		s.run(3 * time.Second)
	}
	n.powerOff()
	s.after(s.between(2*time.Second, 20*time.Second), n.powerOn)
}

func (s *schedule) updateOrScale() state.Command {
	all := slices.Collect(s.group.truth().Services())
	v := all[s.rnd.IntN(len(all))]
	switch {
	case s.rnd.IntN(2) == 0 || !v.Spec.Mode.HasSlots():
		v.Spec.Task.ForceUpdate++
	case v.Spec.Name == "members" || v.Spec.Name == "web":
		v.Spec.Replicas = uint32(s.rnd.IntN(4))
	default:
		v.Spec.Replicas = 1 - v.Spec.Replicas
	}
	s.note("%s gets replicas=%d update=%d", v.Spec.Name, v.Spec.Replicas, v.Spec.Task.ForceUpdate)
	return state.UpdateService{ID: v.ID, Spec: v.Spec}
}

// release lets the database start empty elsewhere, if the managers accept that.
func (s *schedule) release() {
	if v, _ := s.group.truth().ServiceByName("db"); s.group.leader != nil {
		cmds := []state.Command{state.ReleaseSlot{Service: v.ID, Slot: 1}}
		if s.group.commit(cmds)[0].Err == nil {
			s.note("db.1 is released")
			s.data.homes["db.1"], s.data.released = nil, true
		}
		s.group.catchUp()
	}
}

// restore replaces the managers' state by an earlier one. All daemons restart, so that they get a new epoch.
func (s *schedule) restore(backup *state.State) {
	s.note("the backup is restored")
	first, _ := backup.Node(s.nodes[0].id)
	next, err := backup.Recover(state.RecoverConfig{At: s.time(), Node: first})
	if err != nil {
		panic(err)
	}
	s.group.clock = logclock.Clock{} // a restore needs a correct clock, which orders the epochs
	s.group.clock.Applied(s.time(), s.nodes[0].reading())
	s.group.log = append(s.group.log, past{s.now, next.State})
	for _, n := range s.nodes {
		if n.daemon != nil {
			n.stop()
			s.after(s.between(0, 5*time.Second), n.start)
		}
		if n.manager != nil {
			n.manager.view, n.manager.index = next.State, len(s.group.log)-1
		}
	}
	if s.data != nil && s.data.released { // the backup does not know that
		s.data.homes["db.1"] = nil
	}
}

// renewLeases stands for the leases of fenced tasks: a node gets one if the leader counts it as ready.
func (w *World) renewLeases() {
	for _, n := range w.nodes {
		is, _ := w.group.truth().Node(n.id)
		if d, leader := n.daemon, w.group.leader; d != nil && d.welcomed && d.live && leader != nil &&
			w.talks(n, d.stream.manager) && w.talks(d.stream.manager, leader) && is.Status.State == model.NodeReady {
			n.lease = w.now
		}
		for _, id := range sorted(n.loads) {
			if l := n.loads[id]; l.there() && !l.status.Stopping && n.fences(l.task) {
				l.stop()
			}
		}
	}
}

// fences reports whether a task must not run, because the node has lost the managers.
func (n *node) fences(t model.Task) bool {
	return t.Spec.NodeLoss.FenceAfter != 0 && n.w.now-n.lease > t.Spec.NodeLoss.FenceAfter
}
