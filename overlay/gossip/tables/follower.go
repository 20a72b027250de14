package tables

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Session is the state of a node's session with the managers.
type Session struct {
	Set       model.AssignmentSet
	Live      bool // a manager has sent Set since the daemon's start
	Connected bool
	// Confirmed is the revision up to which the manager has found no further change for the node.
	Confirmed uint64
	// Timeout is the time within which a healthy manager confirms a revision. It is 0 if the manager confirms none.
	Timeout time.Duration
}

// revision returns the newest revision for which the session's set is right.
func (s Session) revision() uint64 { return max(s.Set.Revision, s.Confirmed) }

// setVersion tells the sets of a session apart.
type setVersion struct {
	cluster         model.ClusterID
	epoch, revision uint64
	live            bool
}

func (s Session) setVersion() setVersion {
	return setVersion{s.Set.Cluster.ID, s.Set.Cluster.Epoch, s.Set.Revision, s.Live}
}

// Result is the outcome of a Follower's step.
type Result struct {
	// Set is the one to plan from. Its TablesRevision is 0 if it is the session's.
	Set model.AssignmentSet
	// Newest are the newest tables that the node has heard of. Err is the reason why it cannot use them.
	Newest Offer
	Err    error
	// Due is the time of the next step if no input changes, or zero.
	Due time.Time

	base setVersion
}

// SetFor returns the set to use with a later state of the session, until the next step.
func (r Result) SetFor(s Session) model.AssignmentSet {
	if r.Set.TablesRevision != 0 && r.base == s.setVersion() {
		return r.Set
	}
	return s.Set
}

// Follower decides whether a node uses the tables. Without a session, it applies them at once. With one, it applies them
// only after the session has failed to reach their revision in time, as when its manager has lost the other managers.
// So a healthy cluster never decodes them. The zero value is ready to use.
type Follower struct {
	reader  Reader
	last    Result
	applied model.AssignmentSet // the tables in last.Set; zero if there are none
	// awaited is the oldest revision of the tables that the session has not reached, or 0.
	awaited      uint64
	awaitedSince time.Time
}

// Step returns the set that the node must use now.
func (f *Follower) Step(now time.Time, s Session, g Gossip) Result {
	r := Result{Set: f.rebase(s), base: s.setVersion()}
	r.Newest = f.reader.Newest(g, r.Set)
	r.Err = r.Newest.Err()
	f.await(now, s, r.Newest.Revision)

	hasNewer := r.Err == nil && r.Newest.Revision > max(s.revision(), r.Set.TablesRevision)
	watchesSession := f.awaited != 0 && s.Timeout > 0
	deadline := f.awaitedSince.Add(s.Timeout)
	overdue := watchesSession && !now.Before(deadline)
	if hasNewer && (!s.Connected || overdue) {
		r.Set, r.Err = f.apply(r.Set, g, r.Newest.Manager)
	}
	if watchesSession && !overdue {
		r.Due = deadline
	}
	f.last = r
	return r
}

// rebase returns the session's set, with the applied tables as long as they are ahead of it.
func (f *Follower) rebase(s Session) model.AssignmentSet {
	was, is := f.last.base, s.setVersion()
	sameEpoch := was.cluster == is.cluster && was.epoch == is.epoch
	if !sameEpoch {
		*f = Follower{}
	}
	switch {
	case f.applied.Revision <= s.revision():
		if f.applied.Revision != 0 {
			f.applied = model.AssignmentSet{}
			f.reader.Release()
		}
		return s.Set
	case was != is: // a late delta must not take the node back
		return Advance(s.Set, f.applied)
	}
	return f.last.Set
}

// await starts the session's timeout when tables get ahead of it, and ends it when the session has reached them.
func (f *Follower) await(now time.Time, s Session, revision uint64) {
	if f.awaited <= s.revision() {
		f.awaited = 0
	}
	if f.awaited == 0 && revision > s.revision() {
		f.awaited, f.awaitedSince = revision, now
	}
}

// apply advances a set by the tables of a manager.
func (f *Follower) apply(set model.AssignmentSet, g Gossip, manager model.NodeID) (model.AssignmentSet, error) {
	tables, err := f.reader.Read(g, manager)
	// Another batch may have replaced the header since Newest has read it.
	usable := err == nil && tables.Cluster.Epoch == set.Cluster.Epoch && tables.Revision > max(set.Revision, set.TablesRevision)
	if !usable {
		return set, err
	}
	f.applied = tables
	return Advance(set, tables), nil
}
