package simulation

import "time"

// These are the delays of the network and of detecting its changes.
const (
	latency   = 30 * time.Millisecond // maximum, in one direction
	retryMost = 400 * time.Millisecond
	// A dead connection is detected by keepalives and missing heartbeats.
	noticeFirst, noticeLast = 2500 * time.Millisecond, 5 * time.Second
)

func (w *World) link(a, b *node) *link { return &w.links[a.at][b.at] }

// reaches reports whether packets from one machine arrive at the other.
func (w *World) reaches(a, b *node) bool { return a == b && a.on || w.link(a, b).up }

// talks reports whether both daemons run and can reach each other.
func (w *World) talks(a, b *node) bool {
	return a.daemon != nil && b.daemon != nil && w.reaches(a, b)
}

// reachesSince returns the time since when two machines have reached each other. It is only valid while they do.
func (w *World) reachesSince(a, b *node) time.Duration {
	if a == b {
		return 0
	}
	return w.link(a, b).since
}

// relink updates all links and their users. It is called after every change of a partition or of a machine's power.
func (w *World) relink() {
	if w.bulk {
		return
	}
	for i, a := range w.nodes {
		for j, b := range w.nodes {
			up := i != j && a.on && b.on && a.side == b.side && !w.links[i][j].cut
			if l := &w.links[i][j]; l.up != up {
				l.up, l.since = up, w.now
			}
		}
	}
	w.memberships()
	w.group.reconsider()
	for _, s := range append([]*stream(nil), w.streams...) {
		s.relink()
	}
}

// stream is a connection between an agent and a manager. Messages arrive in order, and none is lost while both ends are
// open.
type stream struct {
	w                      *World
	agent, manager         *node
	agentEnd, managerEnd   *end
	toAgent, toManager     time.Duration // arrival time of the last message
	heldAgent, heldManager []func()
	down                   time.Duration // start of the interruption; -1: packets arrive
}

// end is one side of a stream.
type end struct {
	open   bool
	closed func() // called when the other side or the network has ended the stream
}

func (w *World) newStream(agent, manager *node) *stream {
	s := &stream{w: w, agent: agent, manager: manager, agentEnd: &end{open: true}, managerEnd: &end{open: true}, down: -1}
	w.streams = append(w.streams, s)
	return s
}

// tell sends a message to the agent, and ask sends one to the manager.
func (s *stream) tell(do func()) { s.carry(&s.toAgent, &s.heldAgent, s.agentEnd, do) }
func (s *stream) ask(do func())  { s.carry(&s.toManager, &s.heldManager, s.managerEnd, do) }

func (s *stream) carry(last *time.Duration, held *[]func(), to *end, do func()) {
	*last = max(*last, s.w.now+s.w.between(0, latency))
	s.w.after(*last-s.w.now, func() { s.arrive(held, to, do) })
}

func (s *stream) arrive(held *[]func(), to *end, do func()) {
	switch {
	case !to.open:
	case !s.w.reaches(s.agent, s.manager) || len(*held) > 0:
		*held = append(*held, do)
	default:
		do()
	}
}

// relink handles a change of the link between both ends.
func (s *stream) relink() {
	up := s.w.reaches(s.agent, s.manager)
	switch {
	case !up && s.down < 0:
		s.down = s.w.now
		since := s.down
		for _, e := range []*end{s.agentEnd, s.managerEnd} {
			s.w.after(s.w.between(noticeFirst, noticeLast), func() {
				if s.down == since {
					s.close(e)
				}
			})
		}
	case up && s.down >= 0:
		s.down = -1
		s.w.after(s.w.between(0, retryMost), s.flush)
		if s.agentEnd.open != s.managerEnd.open {
			s.w.after(s.w.between(0, time.Second), func() { s.bothClosed() })
		}
	}
}

func (s *stream) flush() {
	if s.down >= 0 {
		return
	}
	a, m := s.heldAgent, s.heldManager
	s.heldAgent, s.heldManager = nil, nil
	for _, do := range a {
		s.tell(do)
	}
	for _, do := range m {
		s.ask(do)
	}
}

// bothClosed closes the remaining end after the other one was closed.
func (s *stream) bothClosed() {
	if s.w.reaches(s.agent, s.manager) && s.agentEnd.open != s.managerEnd.open {
		s.close(s.agentEnd)
		s.close(s.managerEnd)
	}
}

// close closes one end. The other end is closed as soon as packets arrive there.
func (s *stream) close(e *end) {
	if !e.open {
		return
	}
	e.open = false
	if e.closed != nil {
		e.closed()
	}
	if s.agentEnd.open == s.managerEnd.open {
		for i, o := range s.w.streams {
			if o == s {
				s.w.streams = append(s.w.streams[:i:i], s.w.streams[i+1:]...)
				break
			}
		}
		return
	}
	s.w.after(s.w.between(0, latency), s.bothClosed)
}

// hangUp closes the streams of a daemon that has ended.
func (w *World) hangUp(n *node) {
	for _, s := range append([]*stream(nil), w.streams...) {
		if s.agent == n {
			s.close(s.agentEnd)
		}
		if s.manager == n {
			s.close(s.managerEnd)
		}
	}
}
