package session

import (
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// mostDispatchDelay is the time that a healthy manager needs at most to apply a change and to begin a round for it.
const mostDispatchDelay = 3 * time.Second

// confirm records the revision of a heartbeat. That causes no plan, because an idle node should sleep.
func (s *Session) confirm(revision uint64) {
	if revision == 0 {
		return
	}
	s.mu.Lock()
	first := !s.confirms
	s.confirmed, s.confirms = revision, true
	s.mu.Unlock()
	if first { // there is a ConfirmTimeout now
		wake.Up(s.changed)
	}
}

// StoreAdvanced stores a set that the gossip tables have advanced, so that a restart of the daemon does not undo them.
// The next set from a manager replaces it. Read is not affected.
func (s *Session) StoreAdvanced(set model.AssignmentSet) {
	s.journaling.Lock()
	defer s.journaling.Unlock()
	now := s.Read().Set
	if now.Cluster.ID != set.Cluster.ID || Older(set, now) {
		return
	}
	set.Tasks = now.Tasks // without the agent's own changes for tasks that it resumes
	s.advanced = &set
	s.warnOfJournal(s.journal.add(set, nil))
	wake.Up(s.unsaved)
}
