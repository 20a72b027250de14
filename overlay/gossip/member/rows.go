package member

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// SetEndpoint publishes the state of an endpoint on this node.
func (m *Member) SetEndpoint(n model.NetworkID, ep model.EndpointID, state gossip.EndpointState) {
	key, value := gossip.EndpointKey(n, ep), gossip.EncodeEndpoint(state)
	m.changeRow(func(s *gossip.Speaker) error { return s.Put(key, value) }, func() { m.earlyRows[key] = value })
}

// DeleteEndpoint removes the state of an endpoint.
func (m *Member) DeleteEndpoint(n model.NetworkID, ep model.EndpointID) {
	key := gossip.EndpointKey(n, ep)
	m.changeRow(func(s *gossip.Speaker) error { s.Delete(key); return nil }, func() { delete(m.earlyRows, key) })
}

// SetAlarm publishes or ends an alarm: see gossip.Table.SetAlarm. It does nothing before Configure.
func (m *Member) SetAlarm(encrypted bool, size int) {
	m.changeRow(func(s *gossip.Speaker) error { return s.SetAlarm(encrypted, size) }, func() {})
}

// Alarms returns the ways to the nodes that have an alarm, with the size of the lost packets.
func (m *Member) Alarms() map[gossip.Way]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return nil
	}
	return m.speaker.Alarms()
}

// SetComplaint publishes or removes a row: see gossip.Table.SetComplaint. It does nothing before Configure.
func (m *Member) SetComplaint(value []byte) {
	m.changeRow(func(s *gossip.Speaker) error { return s.SetComplaint(value) }, func() {})
}

// Complaints returns the complaints by node.
func (m *Member) Complaints() map[model.NodeID][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return nil
	}
	return m.speaker.Complaints()
}

// SetSighting publishes or removes a row: see gossip.Table.SetSighting. It does nothing before Configure.
func (m *Member) SetSighting(of model.NodeID, at netip.AddrPort) {
	m.changeRow(func(s *gossip.Speaker) error { return s.SetSighting(of, at) }, func() {})
}

// Sightings returns the endpoints of outbound-only nodes.
func (m *Member) Sightings() map[gossip.Sighting]netip.AddrPort {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return nil
	}
	return m.speaker.Sightings()
}

// SetFloating publishes or removes a row: see gossip.Table.SetFloating. It does nothing before Configure.
func (m *Member) SetFloating(id model.FloatingID, value []byte) {
	m.changeRow(func(s *gossip.Speaker) error { return s.SetFloating(id, value) }, func() {})
}

// Floating returns the rows about floating addresses.
func (m *Member) Floating() gossip.FloatingRows {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return nil
	}
	return m.speaker.Floating()
}

// ChangeRows changes several rows of this node, and publishes them together.
func (m *Member) ChangeRows(changes []gossip.Change) {
	if len(changes) == 0 {
		return
	}
	m.changeRow(func(s *gossip.Speaker) error { return s.Apply(changes) }, func() {
		for _, ch := range changes {
			m.earlyRows[ch.Key] = ch.Value
			if ch.Deleted {
				delete(m.earlyRows, ch.Key)
			}
		}
	})
}

// Since returns the stored batches of an owner after a head: see gossip.Table.Since.
func (m *Member) Since(owner model.NodeID, have gossip.Head) []*gossip.Signed {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.speaker == nil {
		return nil
	}
	return m.speaker.Since(owner, have)
}

// changeRow changes a row of this node. Before there is a table, it changes the rows with which the table will start.
func (m *Member) changeRow(change func(*gossip.Speaker) error, early func()) {
	m.mu.Lock()
	if m.speaker == nil {
		early()
		m.mu.Unlock()
		return
	}
	m.mu.Unlock()
	m.withSpeaker(func(s *gossip.Speaker) []gossip.Out {
		if err := change(s); err != nil {
			m.log.Error("gossip cannot publish a row", "err", err)
			return nil
		}
		return s.Publish()
	})
}

// View returns a snapshot of the tables and the membership. It must not be modified.
func (m *Member) View() gossip.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nodes == nil {
		m.nodes = m.liveness()
	}
	if m.speaker == nil {
		return gossip.View{Nodes: m.nodes, Endpoints: map[model.EndpointID]gossip.EndpointRow{}}
	}
	return m.speaker.View(m.nodes)
}

// Changed returns a channel that receives a value after changes of the view. Several changes may give one value.
func (m *Member) Changed() <-chan struct{} { return m.changed }

// liveness returns the liveness of the nodes that the managers list. If there has been no contact with a node for a
// while, it counts as dead. This matters if a daemon starts on a node without a connection: it has never seen the
// others.
func (m *Member) liveness() map[model.NodeID]gossip.Liveness {
	out := make(map[model.NodeID]gossip.Liveness, len(m.peers)+1)
	out[m.cfg.NodeID] = gossip.Alive
	for id := range m.peers {
		n := m.seen[id]
		switch {
		case n != nil && n.alive:
			out[id] = gossip.Alive
		case n != nil || m.list != nil && time.Since(m.listedSince[id]) >= contactTimeout:
			out[id] = gossip.Dead
		}
	}
	return out
}
