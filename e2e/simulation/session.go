package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// connect tries to open a session with the next manager after a pause.
func (d *daemon) connect(pause time.Duration) {
	d.w.after(pause, d.guard(func() {
		if d.stream != nil {
			return
		}
		m := d.w.nodes[d.next%managers]
		d.next++
		again := d.w.between(pauseFirst, pauseLast)
		switch {
		case !d.w.reaches(d.node, m), m.hung != nil:
			d.connect(welcomeWithin)
		case m.daemon == nil, d.refused: // the connection is refused at once
			d.connect(again)
		default:
			d.open(m)
		}
	}))
}

func (d *daemon) open(m *node) {
	s := d.w.newStream(d.node, m)
	d.stream = s
	welcomed := false
	s.agentEnd.closed = d.guard(func() {
		if d.stream == s {
			d.stream, d.welcomed = nil, false
			if d.w.tables {
				d.changed()
			}
			d.connect(d.w.between(pauseFirst, pauseLast))
		}
	})
	d.w.after(welcomeWithin, d.guard(func() {
		if !welcomed {
			s.close(s.agentEnd)
		}
	}))
	epoch := d.epoch
	hello := state.OpenSession{
		Node: d.id, Description: d.description(), HasVolumes: d.reports.HasVolumes(), Former: d.former,
	}
	s.ask(m.guard(func() {
		m.manager.open(s, hello, epoch, func(epoch uint64) {
			d.guard(func() {
				if d.stream != s {
					return
				}
				welcomed = true
				d.welcome(epoch)
			})()
		})
	}))
}

// welcome starts a session that a manager has accepted.
func (d *daemon) welcome(epoch uint64) {
	d.epoch, d.told, d.asked, d.sessions, d.welcomed = epoch, 0, false, d.w.now, true
	d.fold, d.confirms = session.Fold{}, false
	d.outbox.NewStream()
	d.reports.NewStream()
	if d.switchReport.Revision != 0 {
		d.sendSwitchReport()
	}
	d.flush()
	d.changed()
}

func (d *daemon) complete(s *stream, set model.AssignmentSet) {
	if d.stream != s {
		return
	}
	d.asked = false
	d.fold.Complete(set)
	d.publish()
}

func (d *daemon) delta(s *stream, delta wire.Delta) {
	if d.stream != s {
		return
	}
	d.w.figures.told(d, delta)
	if !d.fold.Delta(delta) {
		if !d.asked {
			d.asked = true
			d.send(func(m *manager, ss *served) { m.sendComplete(ss) })
		}
		return
	}
	d.publish()
}

// publish replaces the current set with the stream's, unless that is older.
func (d *daemon) publish() {
	set, _ := d.fold.Set()
	if d.have && session.Older(set, d.assigned) {
		return
	}
	d.assigned, d.set, d.have, d.live, d.confirmed = set, set, true, true, 0
	d.outbox.Forget(func(id model.TaskID) bool { _, ok := set.Tasks[id]; return !ok })
	d.disk, d.frozen, d.saved = set, set, true
	d.changed()
}

// send runs do on the session's manager after the network's delay.
func (d *daemon) send(do func(m *manager, ss *served)) {
	s := d.stream
	if s == nil {
		return
	}
	m := s.manager
	s.ask(m.guard(func() {
		if ss := m.manager.sessions[d.id]; ss != nil && ss.stream == s {
			do(m.manager, ss)
		}
	}))
}

func (d *daemon) report(task model.TaskID, st model.TaskStatus) {
	d.outbox.Put(session.Update{Task: task, Status: st})
	d.flush()
}

func (d *daemon) flush() {
	if !d.welcomed {
		return
	}
	d.reports.Send(func(reports []model.VolumeReport, complete bool) {
		d.send(func(m *manager, ss *served) { m.reportVolumes(ss, reports, complete) })
	})
	if updates := d.outbox.Next(); updates != nil {
		d.send(func(m *manager, ss *served) { m.report(ss, updates) })
	}
}

func (d *daemon) committed(s *stream, count uint64) {
	if d.stream == s {
		d.outbox.Committed(count)
	}
}

// acknowledge reports to the managers which revision has been applied.
func (d *daemon) acknowledge(revision uint64) {
	if d.welcomed && revision > d.told && d.live {
		d.told = revision
		d.send(func(m *manager, ss *served) { m.applied(ss, revision) })
	}
}
