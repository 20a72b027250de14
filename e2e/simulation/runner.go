package simulation

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/agent/task"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// These are the delays of a workload.
const (
	startFirst, startLast = 20 * time.Millisecond, 200 * time.Millisecond
	settleMost            = 50 * time.Millisecond // until it accepts connections
	lingerFor             = 500 * time.Millisecond
	stopFirst, stopLast   = 5 * time.Millisecond, time.Second
)

// workload is the process of a task. It continues when the daemon ends.
type workload struct {
	n        *node
	task     model.Task
	status   executor.Status
	listens  bool
	sick     bool          // it fails its health check, and keeps running
	since    time.Duration // time since when listens is set
	addrs    []netip.Prefix
	networks map[netip.Addr]model.NetworkID // of addrs
	leased   time.Duration                  // the beginning of its lease, if it has fencing

	hasLostItsAddress bool // the managers have given it to another holder
}

func (l *workload) takeAddrs(t desired.Task) {
	l.addrs, l.networks = nil, map[netip.Addr]model.NetworkID{}
	for _, ep := range t.Endpoints {
		l.addrs = append(l.addrs, ep.Addrs...)
		for _, p := range ep.Addrs {
			l.networks[p.Addr()] = ep.Network
		}
	}
}

// changed wakes the task's runner, if the daemon is running.
func (l *workload) changed() {
	if d := l.n.daemon; d != nil {
		if r := d.runners[l.status.ID]; r != nil {
			r.poke()
		}
	}
}

func (l *workload) end(code int) {
	if l.status.Phase < executor.Ended {
		l.status.Phase, l.status.EndedAt, l.status.ExitCode, l.listens = executor.Ended, l.n.clock(), code, false
		l.n.w.ended = l.n.w.now
		l.n.touch(l.task)
		l.changed()
	}
}

func (l *workload) powerCut() {
	if l.status.Phase < executor.Ended {
		l.status.Phase, l.status.Err, l.listens = executor.Lost, "node restarted", false
	}
}

// lease renews the lease of a workload with fencing. Its shim stops it when that expires.
func (l *workload) lease(began time.Duration) {
	w := l.n.w
	l.leased = began
	w.after(max(0, began+l.task.Spec.NodeLoss.FenceAfter-w.now), func() {
		if l.leased == began && l.there() && !l.status.Stopping {
			l.stop()
		}
	})
}

// there reports whether the workload still runs. It may have been removed, or ended by a power failure.
func (l *workload) there() bool {
	return l.n.on && l.n.loads[l.status.ID] == l && l.status.Phase < executor.Ended
}

// runner applies task.Decide to one task, like the agent's runner.
type runner struct {
	d          *daemon
	id         model.TaskID
	since      time.Duration
	want       desired.Task
	have       bool   // whether want is set
	told       uint64 // revision of the last change in want
	rows       map[model.EndpointID]gossip.EndpointState
	rowsSince  time.Duration // their last change
	nets       map[model.EndpointID]model.NetworkID
	reportedIn uint64 // the cluster's epoch
	reported   model.TaskStatus
	sandbox    bool // the sandbox is desired
	poked      bool
	steady     bool // its task runs as it should, so that a pass over the kernel means nothing to it
}

func newRunner(d *daemon, id model.TaskID) *runner {
	return &runner{
		d: d, id: id, since: d.w.now,
		rows: map[model.EndpointID]gossip.EndpointState{}, nets: map[model.EndpointID]model.NetworkID{},
	}
}

func (r *runner) poke() {
	r.d.afterOnce(&r.poked, 0, func() {
		if r.d.runners[r.id] == r {
			r.step()
		}
	})
}

func (r *runner) step() {
	in := task.Input{Desired: r.want.Desired, Told: r.want.Status.State, Spread: true}
	load := r.d.loads[r.id]
	if load != nil {
		in.Workload, in.NotListening = load.status, !load.listens
	}
	stops := r.want.Desired >= model.DesireShutdown || r.want.Status.State.Terminal()
	isOfFormerEpoch := r.d.kernel.set.Cluster.Epoch != r.d.planned.Cluster.Epoch
	in.InBalancers = stops && (r.d.kernel.revision < r.told || isOfFormerEpoch)
	_, in.Network = r.d.kernel.sandbox[r.id]
	in.AwaitsEndpoints = r.want.AwaitsEndpoints()
	in.Lingers = stops && load != nil && r.lingers(load)
	r.actOutRelease(&in, load)
	r.d.w.programs.actOut(r, &in, load)
	out := task.Decide(in)
	if out.Action == task.Start && r.want.Spec.RunOf != nil {
		out = task.Once{Claimed: slices.Contains(r.d.claims, r.id)}.Decide(out)
	}
	r.steady = !stops && in.Network && out.Sandbox && out.Status.State == model.TaskRunning
	r.report(out.Status)
	if r.sandbox != out.Sandbox {
		r.sandbox = out.Sandbox
		r.d.apply()
	}
	r.publish(out.Row)
	switch {
	case out.Action == task.Start && load == nil && !r.mustWait():
		r.start()
	case out.Action == task.Stop:
		r.stop(load)
	}
}

// lingers reports whether a stopped workload still has bytes for a slow client. A quarter of the tasks have one.
func (r *runner) lingers(l *workload) bool {
	hasSlowClient := r.id[len(r.id)-1]%4 == 0 && l.task.Spec.NodeLoss.FenceAfter == 0
	left := l.status.EndedAt.Add(lingerFor).Sub(r.d.clock())
	if !hasSlowClient || l.status.Phase != executor.Ended || !l.status.Stopping || left <= 0 || left > lingerFor {
		return false
	}
	r.d.w.after(left, r.poke)
	return true
}

// mustWait reports whether an earlier workload still runs, or a fenced task has no lease.
func (r *runner) mustWait() bool {
	for id, l := range r.d.loads {
		var known model.Task
		other := r.d.runners[id]
		if other != nil {
			known = other.want.Task
		}
		if l.there() && task.Precedes(known, other != nil, r.want.Task) {
			r.d.w.after(lookEvery, r.poke)
			return true
		}
	}
	// The judges of data must hear the answer to a command before it has an effect.
	awaitsJudges := r.d.w.isAwaiting && r.want.Spec.HasData()
	if r.d.lacksLease(r.want.Task) || r.d.lacksData(r.want.Spec) || r.awaitsOwner() || awaitsJudges {
		r.d.w.after(lookEvery, r.poke)
		return true
	}
	return false
}

// update sets the desired state of the task.
func (r *runner) update(t desired.Task, revision uint64) {
	if !r.have || r.want.Desired != t.Desired || r.want.Status.State != t.Status.State {
		r.told, r.steady = revision, false
	}
	if l := r.d.loads[r.id]; l != nil && len(t.Endpoints) > 0 && !reflect.DeepEqual(t.Endpoints, r.want.Endpoints) {
		l.takeAddrs(t) // its network has got IPv6
	}
	if epoch := r.d.set.Cluster.Epoch; epoch != r.reportedIn {
		r.reported, r.reportedIn, r.steady = model.TaskStatus{}, epoch, false
	}
	r.want, r.have = t, true
	if !r.steady {
		r.poke()
	}
}

// report sends the task's status to the managers unless they know it already.
func (r *runner) report(st model.TaskStatus) {
	if !task.MustReport(r.want.Task, st, r.reported) {
		return
	}
	if st.At.IsZero() {
		st.At = r.d.clock()
	}
	r.reported = st
	r.d.tell(func(s *session.Session) { s.Report(r.id, st) })
}

func (r *runner) publish(state gossip.EndpointState) {
	if state == gossip.EndpointUnknown {
		r.withdraw()
		return
	}
	for _, ep := range r.want.Endpoints {
		if r.rows[ep.ID] != state {
			r.rows[ep.ID], r.nets[ep.ID], r.rowsSince = state, ep.Network, r.d.w.now
			r.d.w.figures.published(r.d.w.now, ep.ID, state)
			r.d.endpoints.Set(ep.Network, ep.ID, state)
		}
	}
}

func (r *runner) withdraw() {
	for _, id := range sorted(r.rows) {
		r.d.endEndpoint(r.nets[id], id)
		delete(r.rows, id)
	}
}

func (r *runner) start() {
	w := r.d.w
	l := &workload{n: r.d.node, task: r.want.Task, status: executor.Status{ID: r.id, Phase: executor.Starting}}
	l.takeAddrs(r.want)
	if w.figures == nil { // in a large cluster, the checks take too long
		w.data.starts(l)
	}
	if l.task.Spec.RunOf != nil {
		l.claim()
	}
	if l.task.Spec.NodeLoss.FenceAfter > 0 {
		l.lease(r.d.leases[r.id])
	}
	l.n.touch(l.task)
	r.d.loads[r.id] = l
	w.after(w.between(startFirst, startLast), func() {
		if !l.there() {
			return
		}
		l.status.Phase, l.status.StartedAt, l.status.PID = executor.Running, l.n.clock(), 1
		l.changed()
		w.after(w.between(0, settleMost)+w.programs.startDelay(l), func() {
			if l.there() {
				l.listens, l.since = true, w.now
				w.programs.ready(l)
				l.changed()
			}
		})
	})
	r.poke()
}

// stop sends the stop signal. From then on, new connections to the workload may fail.
func (r *runner) stop(l *workload) {
	if l == nil || l.status.Stopping {
		return
	}
	r.d.w.stopped(r.d.node, r.want, l.addrs)
	r.d.w.data.stops(l)
	l.stop()
}

func (l *workload) stop() {
	w, last := l.n.w, stopLast
	if l.task.Spec.HasData() {
		last = l.task.Spec.StopGracePeriod
	}
	l.status.Stopping = true
	w.after(w.between(stopFirst, last)+w.programs.stopDelay(l), func() {
		if l.there() {
			l.end(0)
		}
	})
	l.changed()
}
