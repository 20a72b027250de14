package simulation

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// startRun starts a job of `service run`. The next step follows when its task has reached a state.
func (d *driver) startRun() {
	of, ok := d.pickService(data)
	if !ok || !slices.Contains([]string{"web", "db", "fenced"}, of.Spec.Name) || of.Spec.ChoosesAddresses() {
		return
	}
	spec := of.Spec
	spec.Name, spec.Mode, spec.Replicas = d.newName(of.Spec.Name+"-run-"), model.ReplicatedJob, 1
	spec.Task.Restart.Condition = model.RestartNone
	spec.Task.RunOf = &model.RunOf{Service: of.ID, Name: of.Spec.Name}
	run, err := d.createService(spec)
	if err != nil {
		return
	}
	stage := pick(d, "until", model.TaskNew, model.TaskAssigned, model.TaskStarting, model.TaskRunning)
	d.runUntil(time.Second, func() bool {
		for t := range d.truth().Shared().TasksByService(model.ServiceID(run.GetId())) {
			d.focus = d.byID[t.Node]
			return t.Status.State >= stage
		}
		return stage == model.TaskNew
	})
	if d.flag("back-up", 4) {
		d.backup = d.truth()
	}
}

// claim records the start of a run's workload, and lets it end after a while.
func (l *workload) claim() {
	w := l.n.w
	w.note("  %s starts on %s", l.task.ServiceName, l.n.name)
	l.n.claims = append(l.n.claims, l.task.ID)
	w.after(w.between(time.Second, 15*time.Second), func() {
		if l.there() {
			l.end(w.rnd.IntN(2))
		}
	})
}
