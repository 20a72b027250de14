package simulation

import (
	"errors"
	"time"

	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// These are the heartbeats of a manager, and the time within which they must confirm a revision.
const heartbeatPeriod, confirmTimeout = time.Second, 4 * time.Second

// withTables adds the gossip tables to a new world. The schedules for data and for exit statuses look at no network, and
// save their cost.
func (w *World) withTables() *World {
	w.tables = true
	for _, n := range w.nodes[:managers] {
		w.every(heartbeatPeriod, n.manager.sendHeartbeats)
	}
	return w
}

// tablesTerm is the leader's loop that publishes the tables, during one term.
type tablesTerm struct {
	feed   dispatcher.TablesFeed
	paused bool
}

// publishTables passes the changes of the tables to the gossip, if this manager leads.
func (m *manager) publishTables() {
	term := m.tablesTerm
	if !m.w.tables || m.w.group.leader != m.node || m.daemon == nil || term.paused {
		return
	}
	d, changed, pause := term.feed.Next(m.view)
	if changed {
		changes, err := m.daemon.publisher.Update(d)
		m.daemon.gossip.changeRows(changes)
		if errors.Is(err, tables.ErrTooLarge) {
			pause = time.Minute
		}
		if err != nil {
			term.feed = dispatcher.TablesFeed{}
		}
	}
	view := m.view
	term.paused = true
	m.w.after(pause, m.guard(func() {
		term.paused = false
		if m.view != view {
			m.publishTables()
		}
	}))
}

// sendHeartbeats tells each agent up to which revision its set is current.
func (m *manager) sendHeartbeats() {
	if m.daemon == nil {
		return
	}
	for _, n := range m.w.nodes {
		if ss := m.sessions[n.id]; ss != nil && ss.feed.Node != "" {
			revision := ss.feed.Confirmed()
			ss.stream.tell(n.guard(func() { n.daemon.confirm(ss.stream, revision) }))
		}
	}
}

func (d *daemon) confirm(s *stream, revision uint64) {
	folded, ok := d.fold.Set()
	if d.stream != s || !ok || d.asked || folded.Revision != d.assigned.Revision {
		return
	}
	if !d.confirms {
		d.changed()
	}
	d.confirmed, d.confirms = revision, true
}

// followTables chooses the set to plan from, with the agent's code.
func (d *daemon) followTables() {
	if !d.w.tables || d.gossip.speaker == nil {
		return
	}
	s := tables.Session{Set: d.assigned, Live: d.live, Connected: d.welcomed, Confirmed: d.confirmed}
	if d.welcomed && d.confirms {
		s.Timeout = confirmTimeout
	}
	r := d.follower.Step(d.w.time(), s, d.gossip.speaker)
	d.set = r.Set
	if d.set.TablesRevision != 0 {
		d.disk = d.set
	}
	if !r.Due.IsZero() && !r.Due.Equal(d.tablesDue) {
		d.tablesDue = r.Due
		d.w.after(r.Due.Sub(d.w.time()), d.guard(d.changed))
	}
	d.gossip.changeRows(d.publisher.Yield(r.Newest.Header))
	d.endpoints.Expire(d.w.time())
}

func (g *gossiper) changeRows(changes []gossip.Change) {
	if len(changes) == 0 {
		return
	}
	if g.speaker == nil {
		for _, ch := range changes {
			g.early[ch.Key] = ch.Value
			if ch.Deleted {
				delete(g.early, ch.Key)
			}
		}
	}
	g.speak(func(s *gossip.Speaker) []gossip.Out {
		if err := s.Apply(changes); err != nil {
			panic(err)
		}
		return s.Publish()
	})
}

// endEndpoint withdraws the row of an endpoint.
func (d *daemon) endEndpoint(n model.NetworkID, ep model.EndpointID) {
	if d.w.tables {
		d.endpoints.End(d.w.time(), n, ep)
	} else {
		d.gossip.DeleteEndpoint(n, ep)
	}
}
