package session

import (
	"context"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// quorumTimeout is the time that a manager has to confirm its quorum, before the next one is asked.
	quorumTimeout = time.Second
	// quorumPause is the pause between two searches for a manager with a quorum.
	quorumPause = 2 * time.Second
)

// behindError ends the stream to a manager that lags behind the cluster.
type behindError struct {
	witness string // the address of a manager that has a quorum
}

func (e behindError) Error() string {
	return "the manager lags behind the gossip tables and confirms no quorum, but " + e.witness + " does"
}

// LagsBehind tells the session that it has not reached a revision of the gossip tables in time. Its manager may have
// lost the other managers, which then mark this node down. So the session looks for a manager with a quorum.
func (s *Session) LagsBehind(revision uint64) {
	s.mu.Lock()
	s.overdue = revision
	s.mu.Unlock()
	wake.Up(s.lagging)
}

// isBehind reports whether the stream still lacks the revision of LagsBehind.
func (s *Session) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.confirms && s.overdue > max(s.set.Revision, s.confirmed)
}

// watchLag returns a behindError when the node must leave its manager, and nil when ctx ends.
//
// The tables alone are no reason to leave. A manager without a quorum opens no session, so the node could not return if
// it reaches no other. And a manager that is only busy would get more work from new sessions.
func (s *Session) watchLag(ctx context.Context, manager string) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.lagging:
		}
		for s.isBehind() {
			// RenewLeases needs a quorum and stores nothing. The stream's manager is asked first.
			_, answerer, err := askPresence(ctx, s, quorumTimeout+lag.Grace(), renew)
			otherHasQuorum := err == nil && answerer != manager
			if otherHasQuorum && s.isBehind() {
				return behindError{witness: answerer}
			}
			if !wake.Sleep(ctx, quorumPause) {
				return nil
			}
		}
	}
}
