package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/manager/dispatcher"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// manager is the manager on a node, with its position in the log and its sessions.
type manager struct {
	*node
	view     *state.State
	index    int                      // of view in the log
	due      time.Duration            // time when the last committed entry arrives
	sessions map[model.NodeID]*served // includes sessions that are being opened or closed
	acks     []state.Command          // that wait to be proposed

	steps      *dispatcher.Steps
	tablesTerm *tablesTerm   // of the last election that it has won
	flushing   bool          // a round is about to begin
	paused     time.Duration // no round begins before

	hangs      bool // its disk does, so it applies nothing
	leftBehind bool // it has noticed that
}

// served is a session from the manager's side.
type served struct {
	feed     dispatcher.Feed
	volumes  dispatcher.VolumeFeed
	binds    dispatcher.BindFeed
	stream   *stream
	pending  []state.Command // reports that must be proposed
	taken    uint64
	inFlight bool
}

func newManager(n *node) *manager {
	m := &manager{node: n}
	m.forget()
	n.w.every(closeGoneEvery, m.closeLostSessions)
	return m
}

// forget drops all that ends with the daemon.
func (m *manager) forget() {
	m.sessions, m.acks, m.steps, m.flushing = map[model.NodeID]*served{}, nil, &dispatcher.Steps{}, false
}

// learn applies the log up to an entry.
func (m *manager) learn(index int) {
	if index <= m.index || m.hangs {
		return
	}
	m.index, m.view = index, m.w.group.log[index].s
	if m.w.group.leader == m.node {
		m.w.group.plan()
		m.publishTables()
	}
	if m.flushing {
		return
	}
	m.flushing = true
	m.w.after(max(coalesceFor, m.paused-m.w.now), m.guard(m.round))
}

// round tells all sessions what has changed.
func (m *manager) round() {
	var cost dispatcher.Cost
	for _, n := range m.w.nodes {
		if ss := m.sessions[n.id]; ss != nil && ss.feed.Node != "" {
			m.sendDelta(ss, &cost)
		}
	}
	m.flushing, m.paused = false, m.w.now+cost.Pause(m.view.NodeCount())
}

// open handles an agent's Hello. It commits the session to the state, and then sends the welcome and the complete set.
func (m *manager) open(s *stream, cmd state.OpenSession, epoch uint64, welcome func(epoch uint64)) {
	n, ok := m.view.Node(s.agent.id)
	old := m.sessions[s.agent.id]
	if !ok || cmd.Node != n.ID || epoch != 0 && n.Epoch != epoch || old != nil && old.stream == nil {
		s.close(s.managerEnd)
		return
	}
	ss := &served{stream: s}
	m.sessions[s.agent.id] = ss
	s.managerEnd.closed = m.guard(func() { m.left(ss) })
	if old != nil {
		m.end(old)
	}
	cmd.Manager, cmd.NewEpoch = m.id, epoch == 0
	cmds := []state.Command{cmd}
	if m.view.WantsReport(s.agent.id) {
		cmds = append(cmds, state.ReportUse{Node: s.agent.id})
	}
	m.w.group.propose(m.node, cmds, func(r []state.Result, ok bool) {
		if !ok || r[0].Err != nil || !s.managerEnd.open {
			s.close(s.managerEnd)
			return
		}
		ss.feed = dispatcher.Feed{Manager: m.id, Node: s.agent.id, Epoch: r[0].Epoch, Steps: m.steps}
		s.tell(func() { welcome(ss.feed.Epoch) })
		if ss.feed.Check(m.view) != nil {
			m.end(ss)
			return
		}
		m.sendComplete(ss)
	})
}

func (m *manager) end(ss *served) {
	ss.stream.close(ss.stream.managerEnd)
}

// left removes a session whose stream has ended.
func (m *manager) left(ss *served) {
	if id := ss.stream.agent.id; m.sessions[id] == ss {
		delete(m.sessions, id)
		if n, ok := m.view.Node(id); ok {
			m.closeIfLost(n)
		}
	}
}

// closeLostSessions proposes to close the sessions that belong to this manager in the state, but no longer exist.
func (m *manager) closeLostSessions() {
	if m.daemon == nil {
		return
	}
	for n := range m.view.Nodes() {
		m.closeIfLost(n)
	}
}

func (m *manager) closeIfLost(n model.Node) {
	if n.Status.State != model.NodeReady || n.Status.Manager != m.id || m.sessions[n.ID] != nil {
		return
	}
	stand := &served{} // placeholder, so that a new session begins only after the end of the old one
	m.sessions[n.ID] = stand
	cmd := state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: m.id}
	m.w.group.propose(m.node, []state.Command{cmd}, func([]state.Result, bool) {
		if m.sessions[n.ID] == stand {
			delete(m.sessions, n.ID)
		}
	})
}

// overWire returns a copy of a value after encoding and decoding. So no memory is shared between the two sides.
// The nodes of a large cluster do share it, so that they fit into one process. Runs with clients save the time.
func overWire[T, P any](w *World, v T, to func(T) P, from func(P) (T, error)) T {
	if w.figures != nil || w.programs != nil {
		return v
	}
	out, err := from(to(v))
	if err != nil {
		panic(err)
	}
	return out
}

func (m *manager) sendComplete(ss *served) {
	set := overWire(m.w, ss.feed.Complete(m.view), wire.AssignmentSetToProto, wire.AssignmentSetFromProto)
	a := ss.stream.agent
	ss.stream.tell(a.guard(func() { a.daemon.complete(ss.stream, set) }))
	m.sendBindPaths(ss)
}

func (m *manager) sendDelta(ss *served, cost *dispatcher.Cost) {
	if ss.feed.Check(m.view) != nil {
		m.end(ss)
		return
	}
	m.sendVolumeRecords(ss)
	m.sendBindPaths(ss)
	d, changed := ss.feed.Delta(m.view)
	cost.Add(d, changed)
	if !changed {
		m.acknowledge(ss)
		return
	}
	d = overWire(m.w, d, wire.DeltaToProto, wire.DeltaFromProto)
	a := ss.stream.agent
	ss.stream.tell(a.guard(func() { a.daemon.delta(ss.stream, d) }))
}

// applied handles an agent's acknowledgement of a revision.
func (m *manager) applied(ss *served, revision uint64) {
	ss.feed.Applied(revision)
	m.acknowledge(ss)
}

// acknowledge gathers the acknowledgements of all sessions for a moment, and proposes them together.
func (m *manager) acknowledge(ss *served) {
	ack, waited := ss.feed.Acknowledge(m.view)
	if !waited {
		return
	}
	m.acks = append(m.acks, ack)
	if len(m.acks) > 1 {
		return
	}
	m.w.after(coalesceFor, m.guard(func() {
		acks := m.acks
		m.acks = nil
		m.w.group.propose(m.node, acks, func(_ []state.Result, ok bool) {
			for _, c := range acks {
				if ss := m.sessions[c.(state.Acknowledge).Node]; !ok && ss != nil && ss.feed.Node != "" {
					m.acknowledge(ss)
				}
			}
		})
	}))
}

// report handles a batch of task statuses. It proposes them until they are committed or the session has ended.
func (m *manager) report(ss *served, updates []session.Update) {
	for _, u := range updates {
		ss.pending = append(ss.pending, state.UpdateTaskStatus{
			Task: u.Task, Status: u.Status, Node: ss.feed.Node, Epoch: ss.feed.Epoch,
			SlotInherits: u.Status.State.Terminal(),
		})
	}
	ss.taken++
	m.commitReports(ss)
}

func (m *manager) commitReports(ss *served) {
	if ss.inFlight || len(ss.pending) == 0 {
		return
	}
	ss.inFlight = true
	cmds, count := ss.pending, ss.taken
	ss.pending = nil
	m.w.group.propose(m.node, cmds, func(_ []state.Result, ok bool) {
		ss.inFlight = false
		if m.sessions[ss.feed.Node] != ss {
			return
		}
		if ok {
			a := ss.stream.agent
			ss.stream.tell(a.guard(func() { a.daemon.committed(ss.stream, count) }))
		} else {
			ss.pending = append(cmds, ss.pending...)
		}
		m.commitReports(ss)
	})
}
