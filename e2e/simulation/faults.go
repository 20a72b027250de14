package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// fault is a failure that ends by itself.
type fault struct {
	// victim is the only node that it affects, if the others keep a majority of the managers. Otherwise it is nil.
	victim *node
	undo   func() // nil once it has ended
	ended  time.Duration
}

func (f *fault) isActive() bool { return f.undo != nil }

// addFault records a fault of one node, or with nil of others. It calls undo after a time, or when all faults end.
func (w *World) addFault(victim *node, lasts time.Duration, undo func()) {
	f := &fault{victim: victim, undo: undo}
	if victim != nil && victim.inState().RaftID != 0 && w.voters() < 3 {
		f.victim = nil
	}
	w.faults = append(w.faults, f)
	w.after(lasts, func() { w.endFault(f) })
}

func (w *World) endFault(f *fault) {
	if undo := f.undo; undo != nil {
		f.undo, f.ended = nil, w.now
		undo()
	}
}

// noteDisruption records an event after which the cluster needs time to recover.
func (w *World) noteDisruption() { w.addFault(nil, 0, func() {}) }

// calmFor returns the time since the end of the last fault.
func (w *World) calmFor() time.Duration {
	calm := w.now
	for _, f := range w.faults {
		calm = min(calm, w.now-f.ended)
		if f.isActive() {
			return 0
		}
	}
	return calm
}

// outage chooses how long a fault lasts. Short ones end within the managers' timeouts, or just then.
func (d *driver) outage() time.Duration {
	most := 30 * time.Second
	if d.draw != nil && d.draw.IntN(2) == 0 {
		most = 10 * time.Second
	}
	return d.duration("for", 100*time.Millisecond, most)
}

// longOutage is for faults that leave the managers their quorum. It is long enough for the reuse of addresses.
func (d *driver) longOutage() time.Duration { return d.duration("for", time.Second, 90*time.Second) }

// pickVictim chooses a node, and sometimes the leader or the node of a task with fencing.
func (d *driver) pickVictim() *node {
	if leader := d.leader(); d.flag("leader", 5) && leader != nil {
		return leader
	}
	if fenced := filter(d.nodes, (*node).runsFencedTask); len(fenced) > 0 && d.flag("fenced", 4) {
		return fenced[0]
	}
	return d.pickNode()
}

func (n *node) runsFencedTask() bool {
	return slices.ContainsFunc(n.running(), func(l *workload) bool { return l.task.Spec.NodeLoss.FenceAfter > 0 })
}

func (d *driver) killTask() {
	if running := d.pickNode().running(); len(running) > 0 {
		pickBy(d, "slot", running, func(l *workload) string { return l.task.SlotName() }).end(1)
	}
}

// stopDaemon kills a daemon, or stops it as systemd does. Its workloads go on.
func (d *driver) stopDaemon() {
	n := d.pickVictim()
	if d.flag("announced", 4) {
		d.announceStop(n, false)
	}
	d.addFault(n, d.outage(), n.start)
	n.stop()
}

func (d *driver) announceStop(n *node, host bool) {
	if n.daemon == nil {
		return
	}
	d.data.hasInterventions = true
	m, session := n.manager(), n.daemon.session
	d.await("an announcement", func() {
		ctx, cancel := context.WithTimeout(d.ctx, 3*time.Second)
		defer cancel()
		if session.AnnounceStop(ctx, host, time.Second) == nil && m != nil {
			_ = m.HandOver(ctx) // otherwise there is an election
		}
	})
}

func (d *driver) hangDaemon() {
	n := d.pickVictim()
	d.addFault(n, d.outage(), n.resume)
	n.hang()
}

func (d *driver) cutPower() {
	n := d.pickVictim()
	if d.flag("announced", 3) {
		d.announceStop(n, true)
		d.run(3 * time.Second)
	}
	d.addFault(n, d.outage(), n.powerOn)
	n.powerOff()
	if d.flag("forget", 3) { // the records of its workloads are in the run directory
		clear(n.loads)
	}
}

// cutFor interrupts the links between two groups of nodes.
func (w *World) cutFor(victim *node, lasts time.Duration, group, others []*node) {
	change := func(by int) {
		for _, a := range group {
			for _, b := range others {
				w.link(a, b).cuts += by
				w.link(b, a).cuts += by
			}
		}
		w.relink()
	}
	w.addFault(victim, lasts, func() { change(-1) })
	change(1)
}

func (d *driver) isolate() {
	n := d.pickVictim()
	d.cutFor(n, d.outage(), []*node{n}, d.nodes)
}

func (d *driver) split() {
	half := filter(d.nodes, func(n *node) bool { return d.flag(n.name, 2) })
	d.cutFor(nil, d.outage(), half, filter(d.nodes, func(n *node) bool { return !slices.Contains(half, n) }))
}

func (d *driver) cutLink() {
	d.cutFor(nil, d.outage(), []*node{d.pickNode()}, []*node{d.pickNode()})
}

// cutFromManagers leaves one or two nodes only their links to the workers. They must then follow the gossip tables.
func (d *driver) cutFromManagers() {
	lost := []*node{d.pickNode()}
	if workers := d.withRole(model.RoleWorker); len(workers) > 0 && d.flag("two", 3) {
		lost = append(lost, d.pickOf(workers))
	}
	d.cutFor(nil, d.longOutage(), lost, d.withRole(model.RoleManager))
	d.mayRest()
}

// block lets a firewall drop connections in one direction: those of a node to all managers, those of all workers, or
// those of all nodes to one manager.
func (d *driver) block() {
	from, to, lasts := d.withRole(model.RoleWorker), d.withRole(model.RoleManager), d.longOutage()
	switch pick(d, "from", "node", "workers", "all") {
	case "node":
		from = []*node{d.pickNode()}
	case "all":
		from, to = d.nodes, []*node{d.pickManager()}
	}
	d.blockFor(lasts, from, to)
	d.mayRest()
}

// loseSessions closes the managers' ports for the workers, at once or for one after the other.
func (d *driver) loseSessions() {
	gap := pick(d, "gap", 0, 4*time.Second, 8*time.Second)
	for _, n := range d.withRole(model.RoleWorker) {
		d.blockFor(time.Minute, []*node{n}, d.withRole(model.RoleManager))
		d.run(gap)
	}
	d.rest()
}

func (d *driver) blockFor(lasts time.Duration, from, to []*node) {
	change := func(by int) {
		for _, a := range from {
			for _, b := range filter(to, func(b *node) bool { return b != a }) {
				d.link(a, b).blocks += by
			}
		}
		d.relink()
	}
	d.addFault(nil, lasts, func() { change(-1) })
	change(1)
}

// rest lets the nodes without a session come to rest, so that their requests are judged.
func (d *driver) rest() {
	d.runUntil(2*restsFor, func() bool { return d.tableChecks.checked > max(d.relinked, d.changedAt) })
}

func (d *driver) mayRest() {
	if d.flag("rest", 2) {
		d.rest()
	}
}

// slowCommit is the longest time that a write to a slow disk takes.
const slowCommit = 600 * time.Millisecond

func (d *driver) slowDisks() {
	set := func(slow time.Duration) {
		for _, n := range d.nodes {
			n.raftDisk.slow = slow
		}
	}
	d.addFault(nil, d.longOutage(), func() { set(0) })
	set(pick(d, "write", slowCommit, slowCommit/6))
}

func (d *driver) hangDisk() {
	disk := &d.pickManager().raftDisk
	disk.hangs = true
	d.addFault(nil, d.outage(), func() {
		for _, write := range disk.stalled {
			d.after(0, write)
		}
		disk.hangs, disk.stalled = false, nil
	})
}

func (d *driver) fillDisk() {
	disk := &d.pickManager().raftDisk
	disk.isFull = true
	disk.files.SetCapacity(max(1, disk.files.Used()))
	d.addFault(nil, d.outage(), func() {
		disk.isFull = false
		disk.files.SetCapacity(0)
	})
}

// stepClock lets the clock of a manager jump once or again and again. It stays wrong.
func (d *driver) stepClock() {
	most := pick(d, "by", 2*time.Minute, 365*24*time.Hour)
	n := d.pickManager()
	step := func() {
		n.fast = d.between(-most, most)
		d.note("  the clock of %s is off by %v", n.name, n.fast.Round(time.Second))
	}
	step()
	for range pick(d, "again", 0, 6) {
		d.after(d.between(0, 8*time.Second), step)
	}
	d.noteDisruption()
}

func (d *driver) race() {
	d.addFault(nil, d.outage(), func() { d.hasRaces = false })
	d.hasRaces = true
}

// raceWith returns the time for which a proposal waits before it enters the log. While there are races, some plans wait
// long enough for a node to come back, and a user updates a service that they change.
func (w *World) raceWith(proposal []byte) time.Duration {
	if !w.hasRaces {
		return 0
	}
	b := must(state.DecodeBatch(proposal))
	if b.Actor != planActor || w.rnd.IntN(2) == 0 {
		return 0
	}
	for _, c := range b.Commands {
		var id model.ServiceID
		switch c := c.(type) {
		case state.RollbackService:
			id = c.ID
		case state.SetUpdateStatus:
			id = c.ID
		}
		v, _ := w.truth().Service(id)
		if t := topicOf(v.Spec.Task); t == members || t == stateless {
			w.note("  %s is updated before %T", v.Spec.Name, c)
			v.Spec.Task.ForceUpdate++
			req, requestID := updateOf(v), w.requestID()
			req.Version = v.Meta.Updated
			go func() {
				_ = w.admin.insist(w.ctx, requestID, pb.Control_UpdateService_FullMethodName, req, &pb.Service{})
			}()
			break
		}
	}
	return w.between(100*time.Millisecond, 1500*time.Millisecond)
}

// wait lets the cluster come to rest beside its faults.
func (d *driver) wait() { d.run(d.duration("for", 12*time.Second, 25*time.Second)) }
