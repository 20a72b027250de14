package manager

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/state"
)

// sharedAtOnce is the number of shared entries of one actor that wait for the group at the same time. With one, a lone
// early caller would make all others wait for a whole further round.
const sharedAtOnce = 2

// sharedEntries lets concurrent callers with the same actor and origin share log entries. An entry costs each manager
// more than a command does: it is encoded, sent, stored, decoded and remembered on its own.
type sharedEntries struct {
	mu     sync.Mutex
	actors map[caller]*actorEntries
}

// actorEntries are the shared entries of one actor.
type actorEntries struct {
	proposed int          // number of entries that wait for the group
	next     *sharedEntry // takes further commands; nil if there is none
}

// sharedEntry is a log entry with one command of each caller. The fields after done are set when done is closed.
type sharedEntry struct {
	commands []state.Command
	done     chan struct{}
	results  []state.Result // of the first commands, as from proposeAll
	alone    bool           // the other commands were not proposed, and each needs its own entry
	err      error
}

// join adds a command to the next entry of an actor, and returns its index there. With propose, the caller must propose
// that entry.
func (s *sharedEntries) join(actor caller, c state.Command) (e *sharedEntry, index int, propose bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.actors[actor]
	if a == nil {
		if s.actors == nil {
			s.actors = map[caller]*actorEntries{}
		}
		a = &actorEntries{}
		s.actors[actor] = a
	}
	if a.next == nil {
		a.next = &sharedEntry{done: make(chan struct{})}
		propose = a.proposed < sharedAtOnce
		if propose {
			a.proposed++
		}
	}
	a.next.commands = append(a.next.commands, c)
	return a.next, len(a.next.commands) - 1, propose
}

// take stops an entry from taking further commands. It returns false if another goroutine proposes that entry already.
func (s *sharedEntries) take(actor caller, e *sharedEntry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.actors[actor]
	if a.next == e {
		a.next = nil
		return true
	}
	s.release(actor, a)
	return false
}

// release ends the turn of one entry. The caller holds mu.
func (s *sharedEntries) release(actor caller, a *actorEntries) {
	a.proposed--
	if a.proposed == 0 {
		delete(s.actors, actor)
	}
}

// after ends the turn of an answered entry. It returns the entry that the caller must propose next, or nil.
func (s *sharedEntries) after(actor caller) *sharedEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.actors[actor]
	e := a.next
	a.next = nil
	if e == nil {
		s.release(actor, a)
	}
	return e
}

// proposeShared replicates one command, in an entry with those of concurrent callers.
func (m *Manager) proposeShared(ctx context.Context, node *raftnode.Node, actor caller, c state.Command) ([]state.Result, error) {
	ctx, cancel := lag.WithTimeout(ctx, answerTimeout)
	defer cancel()
	e, index, propose := m.shared.join(actor, c)
	if propose {
		runtime.Gosched() // callers that are ready to run join first
	}
	switch {
	case !propose || !m.shared.take(actor, e):
	case len(e.commands) == 1: // no other goroutine has to wake
		m.proposeEntryOf(ctx, node, actor, e)
		if next := m.shared.after(actor); next != nil {
			go m.proposeEntriesOf(node, actor, next)
		}
	default:
		go m.proposeEntriesOf(node, actor, e)
	}
	select {
	case <-e.done:
	case <-ctx.Done():
		if m.Raft().Leader == 0 {
			return nil, m.rpcError(fmt.Errorf("%w: %w", raftnode.ErrNoQuorum, lag.Err(ctx)))
		}
		return nil, m.rpcError(lag.Err(ctx))
	}
	switch {
	case index < len(e.results):
		return e.results[index : index+1], nil
	case e.alone && len(e.commands) > 1:
		results, _, err := m.proposeAll(ctx, node, actor, nil, []state.Command{c})
		return results, err
	}
	return nil, e.err
}

// proposeEntriesOf proposes an entry and those that have gathered commands meanwhile. The callers wait for their answer
// no longer than their contexts allow.
func (m *Manager) proposeEntriesOf(node *raftnode.Node, actor caller, e *sharedEntry) {
	for ; e != nil; e = m.shared.after(actor) {
		m.proposeEntryOf(context.Background(), node, actor, e)
	}
}

func (m *Manager) proposeEntryOf(ctx context.Context, node *raftnode.Node, actor caller, e *sharedEntry) {
	e.results, e.alone, e.err = m.proposeAll(ctx, node, actor, nil, e.commands)
	close(e.done)
}
