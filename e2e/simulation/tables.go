package simulation

import (
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// tablesPublisher returns the function by which the node's manager publishes the gossip tables, or nil.
func (d *daemon) tablesPublisher() func(wire.Delta) error {
	if !d.w.tables {
		return nil
	}
	return func(delta wire.Delta) error {
		result := make(chan error, 1)
		d.post("publishes", func() {
			changes, err := d.publisher.Update(delta)
			d.gossip.changeRows(changes)
			result <- err
		})
		select {
		case err := <-result:
			return err
		case <-d.ctx.Done():
			return nil
		}
	}
}

// followTables chooses the set to plan from, with the agent's code.
func (d *daemon) followTables() {
	d.set = d.assigned
	if !d.w.tables || d.gossip.speaker == nil {
		return
	}
	now := d.session.Read()
	s := tables.Session{
		Set: now.Set, Live: now.Live, Connected: now.Manager != "", Confirmed: now.Confirmed, Timeout: now.ConfirmTimeout,
	}
	r := d.follower.Step(d.w.time(), s, d.gossip.speaker)
	d.set = r.Set
	if revision := d.set.TablesRevision; revision != 0 {
		d.saved = &r.Set
		if s.Timeout > 0 {
			d.tell(func(s *session.Session) { s.LagsBehind(revision) })
		}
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
