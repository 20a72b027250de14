package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// RunWithRuns starts the jobs of `service run` among drains, partitions, power cuts, restores and changes of leader.
// No run may start twice, and in the end none may wait.
func RunWithRuns(seed uint64) (failures, trace []string) {
	s := withData(seed)
	s.ranOn = map[model.ServiceID]*node{}
	s.user(s.network("app"))
	s.run(time.Second)
	s.user(s.dataServices()...)
	s.run(5 * time.Second)
	backup := s.group.truth()
	for range 50 {
		run := s.newRun()
		s.user(state.CreateService{Service: run})
		stage := model.TaskState(s.rnd.IntN(int(model.TaskRunning) + 1))
		n := s.awaitStage(run.ID, stage)
		switch s.rnd.IntN(10) {
		case 0, 1:
			backup = s.group.truth()
		case 2:
			s.restore(backup)
		case 3:
			s.user(s.availability(n))
		case 4:
			s.reboot(n)
		case 5:
			s.cutPowerAndForget(n)
		case 6:
			if leader := s.group.leader; leader != nil {
				s.cutPowerAndForget(leader)
			}
		case 7:
			s.outage()
		}
		s.run(s.between(0, 8*time.Second))
	}
	s.endRuns()
	s.recover()
	return s.failures, s.trace
}

func (s *schedule) newRun() model.Service {
	of, _ := s.group.truth().ServiceByName([]string{"web", "web", "db", "fenced"}[s.rnd.IntN(4)])
	run := model.Service{ID: model.ServiceID(s.id("service")), Spec: of.Spec}
	spec := &run.Spec
	spec.Name, spec.Mode, spec.Replicas = fmt.Sprint(of.Spec.Name, "-run-", s.changes), model.ReplicatedJob, 1
	spec.Task.Restart.Condition = model.RestartNone
	spec.Task.RunOf = &model.RunOf{Service: of.ID, Name: of.Spec.Name}
	return run
}

// awaitStage runs until the task of a run has a state, but for a second at most. It returns the task's node, or any.
func (s *schedule) awaitStage(run model.ServiceID, stage model.TaskState) *node {
	n := s.nodes[s.rnd.IntN(len(s.nodes))]
	for range 500 {
		s.run(2 * time.Millisecond)
		truth := s.group.truth()
		if _, stored := truth.Service(run); stored && stage == model.TaskNew {
			break
		}
		tasks := slices.Collect(truth.TasksByService(run))
		if len(tasks) > 0 && tasks[0].Status.State >= stage {
			return cmp.Or(s.byID[tasks[0].Node], n)
		}
	}
	return n
}

// cutPowerAndForget also loses the records of the node's workloads, which are in its run directory.
func (s *schedule) cutPowerAndForget(n *node) {
	s.note("%s loses its power", n.name)
	n.powerOff()
	clear(n.loads)
	s.after(s.between(time.Second, 10*time.Second), n.powerOn)
}

// claim records the start of a run's workload, and lets it end after a while.
func (l *workload) claim() {
	w := l.n.w
	w.note("%s starts on %s", l.task.ServiceName, l.n.name)
	if earlier := w.ranOn[l.task.Service]; earlier != nil {
		w.fail("%s starts on %s, and has run on %s", l.task.ServiceName, l.n.name, earlier.name)
	}
	w.ranOn[l.task.Service] = l.n
	l.n.claims = append(l.n.claims, l.task.ID)
	w.after(w.between(time.Second, 15*time.Second), func() {
		if l.there() {
			l.end(w.rnd.IntN(2))
		}
	})
}

// endRuns lets the faults pass, checks that every run has then ended, and removes the runs.
func (s *schedule) endRuns() {
	s.endDrains()
	s.run(2 * time.Minute)
	if len(s.ranOn) == 0 {
		s.fail("no run has started")
	}
	for t := range s.group.truth().Tasks() {
		if t.Spec.RunOf == nil {
			continue
		}
		if !t.Status.State.Terminal() {
			s.fail("in the end %s is %s: %s", t.ServiceName, t.Status.State, t.Status.Message)
		}
		s.user(state.RemoveService{ID: t.Service})
	}
}
