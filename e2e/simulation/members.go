package simulation

import (
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// A release is a variable in a task's environment, and says how the task behaves.
const (
	releaseGood    = "RELEASE=good"
	releaseSlow    = "RELEASE=pulls-slowly"
	releaseCrashes = "RELEASE=crashes"
	releaseAils    = "RELEASE=ails"

	slowPull = 6 * time.Second
)

// RunWithMembers takes replicated databases through good and bad releases, rollbacks, drains and faults. checkBudgets
// holds all the time, and in the end a good release must reach every member.
func RunWithMembers(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.user(s.network("app"))
	s.run(time.Second)
	for _, r := range s.group.commit([]state.Command{s.createMembers("etcd"), s.createMembers("nats")}) {
		if r.Err != nil {
			return []string{r.Err.Message}, nil
		}
	}
	s.group.catchUp()
	s.run(5 * time.Second)
	const steps = 40
	for range steps {
		n := s.nodes[s.rnd.IntN(len(s.nodes))]
		all := slices.Collect(s.group.truth().Services())
		v := all[s.rnd.IntN(len(all))]
		switch s.rnd.IntN(14) {
		case 0, 1, 2, 3:
			releases := []string{releaseGood, releaseSlow, releaseCrashes, releaseAils}
			s.rollOut(v, releases[s.rnd.IntN(len(releases))])
		case 4:
			s.user(state.RollbackService{ID: v.ID})
		case 5:
			s.kill(n)
		case 6:
			s.sicken(n)
		case 7:
			s.reboot(n)
		case 8:
			s.outage()
		default:
			s.user(s.availability(n))
		}
		s.run(s.between(0, 6*time.Second))
	}
	s.run(40 * time.Second)
	for v := range s.group.truth().Services() {
		// A rollback also lowers this counter. The release must differ from all earlier ones, or their sick tasks stay.
		v.Spec.Task.ForceUpdate += steps
		s.rollOut(v, releaseGood)
	}
	s.recover()
	return s.failures, s.trace
}

func (s *schedule) createMembers(name string) state.Command {
	app, _ := s.group.truth().NetworkByName("app")
	spec := model.DefaultServiceSpec()
	spec.Name = name
	spec.Networks = []model.NetworkAttachment{{Network: app.ID}}
	spec.Update.Parallelism = uint32(1 + s.rnd.IntN(2))
	spec.Replicas = 2*spec.Update.Parallelism + 1
	spec.Update.Monitor = time.Second
	spec.Update.FailureAction = model.FailureAction(s.rnd.IntN(3))
	spec.KeepAddresses = s.rnd.IntN(3) == 0
	t := &spec.Task
	t.Hostname = name + "-" + slotTemplate
	t.Env = []string{releaseGood}
	t.StopGracePeriod = 2 * time.Second
	t.Restart.Delay = 2 * time.Second
	t.Restart.MaxAttempts = uint32(2 * s.rnd.IntN(2))
	switch s.rnd.IntN(4) {
	case 0: // a program of the host, which has nothing to pull
		t.Command = []string{"x"}
	case 1:
		t.Container = &model.Container{Image: "x"}
		spec.Update.Order = model.UpdateOrder(s.rnd.IntN(2))
	default:
		t.Container = &model.Container{Image: "x"}
		t.Mounts = []model.Mount{{Type: model.MountVolume, Source: t.Hostname, Target: "/data"}}
		t.Placement.MaxPerNode = 1
	}
	return s.createService(spec)
}

func (s *schedule) rollOut(v model.Service, release string) {
	s.note("%s gets a release: %s", v.Spec.Name, release)
	v.Spec.Task.Env = []string{release}
	v.Spec.Task.ForceUpdate++
	s.user(state.UpdateService{ID: v.ID, Spec: v.Spec})
}

// sicken lets the health checks on a node fail, until their tasks are replaced.
func (s *schedule) sicken(n *node) {
	s.note("the tasks of %s become unhealthy", n.name)
	for _, id := range sorted(n.loads) {
		n.loads[id].sick = true
		n.loads[id].changed()
	}
}

// actOutRelease adds the behaviour of a task's release to the input of its runner. load is nil before the start.
func (r *runner) actOutRelease(in *task.Input, load *workload) {
	is := func(release string) bool { return slices.Contains(r.want.Spec.Env, release) }
	pullLeft := r.want.Meta.CreatedAt.Add(slowPull).Sub(r.d.clock())
	switch {
	case load == nil:
		if is(releaseSlow) && pullLeft > 0 {
			in.Network = false // this keeps the task from being prepared, as a pull does
			r.d.w.after(pullLeft, r.poke)
		}
	case is(releaseCrashes):
		r.d.w.after(r.d.w.between(0, 4*startLast), func() { load.end(1) })
	case is(releaseAils) || load.sick:
		in.Checked = true
		in.Health = task.Ailing
		in.HealthErr = errors.New("no answer")
	}
}
