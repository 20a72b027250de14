package simulation

import (
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
)

// A release is a variable in a task's environment, and says how the task behaves.
const (
	releasePrefix  = "RELEASE="
	releaseGood    = releasePrefix + "good"
	releaseSlow    = releasePrefix + "pulls-slowly"
	releaseCrashes = releasePrefix + "crashes"
	releaseAils    = releasePrefix + "ails"

	slowPull = 6 * time.Second
)

// createMembers creates a replicated database, for which checkBudgets must hold.
func (d *driver) createMembers() {
	spec := newSpec(d.newName("etcd"), members)
	spec.Networks = []model.NetworkAttachment{{Network: "app"}}
	spec.Update.Parallelism = 1
	if d.flag("five", 2) && len(d.nodes) >= 5 {
		spec.Update.Parallelism = 2
	}
	spec.Replicas = 2*spec.Update.Parallelism + 1
	spec.Update.FailureAction = pick(d, "on-failure", model.FailureRollback, model.FailurePause, model.FailureContinue)
	spec.KeepAddresses = d.flag("keep-addresses", 3)
	t := &spec.Task
	t.Hostname = spec.Name + "-" + slotTemplate
	t.Env = append(t.Env, releaseGood)
	t.StopGracePeriod, t.Restart.Delay = 2*time.Second, 2*time.Second
	t.Restart.MaxAttempts = pick[uint32](d, "attempts", 0, 2)
	switch pick(d, "kind", "container", "program", "volume", "volume") {
	case "program": // of the host, which has nothing to pull
		t.Command, t.Container = []string{"x"}, nil
	case "container":
		spec.Update.Order = pick(d, "order", model.StopFirst, model.StartFirst)
	case "volume":
		t.Mounts = []model.Mount{{Type: model.MountVolume, Source: t.Hostname, Target: "/data"}}
		t.Placement.MaxPerNode = 1
	}
	d.succeeds(d.createService(spec))
}

func (d *driver) rollOutRelease() {
	if v, ok := d.pickService(members); ok {
		if d.flag("race", 3) {
			d.race()
		}
		d.rollOut(v, releasePrefix+pick(d, "release", "good", "pulls-slowly", "crashes", "ails"))
	}
}

func (d *driver) rollOut(v model.Service, release string) {
	v.Spec.Task.Env = []string{envTopic + string(members), release}
	v.Spec.Task.ForceUpdate++
	d.succeeds(d.updateService(v))
}

// rollOutGoodReleases gives each database a release that must reach all its members.
func (d *driver) rollOutGoodReleases() {
	for _, v := range d.services(members) {
		// A rollback also lowers this counter. The release must differ from all earlier ones, or their sick tasks stay.
		v.Spec.Task.ForceUpdate += 1000
		d.rollOut(v, releaseGood)
	}
}

func (d *driver) rollBackMembers() { d.rollBack(members) }

// sicken lets the health checks of the members on a node fail, until their tasks are replaced.
func (d *driver) sicken() {
	for _, l := range d.pickNode().running() {
		l.sick = topicOf(l.task.Spec) == members
		l.changed()
	}
}

// isAiling reports whether a workload fails its health check.
func (l *workload) isAiling() bool { return l.sick || slices.Contains(l.task.Spec.Env, releaseAils) }

// actOutRelease adds the behaviour of a task's release to the input of its runner. load is nil before the start.
func (r *runner) actOutRelease(in *task.Input, load *workload) {
	is := func(release string) bool { return slices.Contains(r.want.Spec.Env, release) }
	pullLeft := r.since + slowPull - r.d.w.now
	switch {
	case load == nil:
		if is(releaseSlow) && pullLeft > 0 {
			in.Network = false // this keeps the task from being prepared, as a pull does
			r.d.w.after(pullLeft, r.poke)
		}
	case is(releaseCrashes):
		r.d.w.after(r.d.w.between(0, 4*startLast), func() { load.end(1) })
	case load.isAiling():
		in.Checked = true
		in.Health = task.Ailing
		in.HealthErr = errors.New("no answer")
	}
}
