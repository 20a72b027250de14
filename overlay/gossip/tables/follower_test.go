package tables

import (
	"errors"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

var began = time.Unix(1000, 0)

const timeout = 4 * time.Second

// node is a follower with its inputs.
type node struct {
	Follower
	t       *testing.T
	session Session
	gossip  *gossip.Table
	owners  map[model.NodeID]*owner
}

func newNode(t *testing.T) *node {
	n := &node{t: t, session: Session{Set: assigned(5), Live: true}}
	n.gossip, n.owners = newGossip()
	return n
}

func (n *node) hears(from model.NodeID, tables set) {
	n.t.Helper()
	if err := n.owners[from].publish(n.t, tables); err != nil {
		n.t.Fatal(err)
	}
}

// follows takes a step, and checks the revision of the tables in the result.
func (n *node) follows(after time.Duration, want uint64) Result {
	n.t.Helper()
	r := n.Step(began.Add(after), n.session, n.gossip)
	if r.Set.TablesRevision != want || r.Set.Revision != n.session.Set.Revision {
		n.t.Fatalf("after %v, the set of revision %d has the tables of %d instead of %d",
			after, r.Set.Revision, r.Set.TablesRevision, want)
	}
	return r
}

func TestOnlyNewerTablesOfAManagerAreFollowed(t *testing.T) {
	n := newNode(t)
	n.hears("peer", cluster(100))
	n.follows(0, 0)

	n.hears("m1", cluster(4))
	n.follows(0, 0)

	restored := cluster(200)
	restored.Cluster.Epoch++
	n.hears("m2", restored)
	n.follows(0, 0)

	n.hears("m1", cluster(6))
	if r := n.follows(0, 6); r.Newest.Manager != "m1" {
		t.Errorf("the newest are %+v", r.Newest)
	}
}

func TestTablesNameTheNextManagers(t *testing.T) {
	n := newNode(t)
	promoted := func(revision uint64) set {
		tables := cluster(revision)
		edit(tables.Nodes, "peer", func(n *model.Node) { n.RaftID = 9 })
		edit(tables.Nodes, "m2", func(n *model.Node) { n.RaftID = 0 })
		return tables
	}
	n.hears("m1", promoted(6))
	n.follows(0, 6)
	n.hears("peer", promoted(7))
	n.hears("m2", cluster(8))
	n.follows(0, 7)
}

func TestTablesOfANewerLevelAreRefused(t *testing.T) {
	n := newNode(t)
	tables := cluster(6)
	tables.Cluster.FeatureLevel = version.FeatureLevel + 1
	n.hears("m1", tables)
	if r := n.follows(0, 0); !errors.Is(r.Err, ErrNewerLevel) {
		t.Errorf("the error is %v", r.Err)
	}
}

// The session sends no delta for changes that do not concern the node, so only its confirmations keep up.
func TestHealthySessionNeedsNoTables(t *testing.T) {
	n := newNode(t)
	n.session.Connected, n.session.Timeout = true, timeout
	for i := range uint64(20) {
		n.hears("m1", cluster(6+i))
		n.session.Confirmed = 5 + i
		n.follows(time.Duration(i)*time.Second, 0)
	}
	if n.reader.decoded != nil {
		t.Error("the tables were decoded")
	}
}

func TestStalledSessionIsOvertaken(t *testing.T) {
	n := newNode(t)
	n.session.Connected, n.session.Timeout = true, timeout
	n.hears("m1", cluster(6))
	if r := n.follows(0, 0); !r.Due.Equal(began.Add(timeout)) {
		t.Errorf("the next step is due at %v", r.Due)
	}
	n.follows(timeout, 6)
	n.hears("m1", cluster(8))
	n.follows(timeout, 8)

	// The session recovers. Its late delta does not take the node back, but newer tables wait for it again.
	n.session.Set = assigned(7)
	n.hears("m1", cluster(9))
	n.follows(2*timeout, 8)
	n.session.Confirmed = 8
	n.follows(2*timeout, 0)
	if n.reader.decoded != nil {
		t.Error("the decoded tables stay in memory")
	}
}

func TestOlderManagerIsBelieved(t *testing.T) {
	n := newNode(t)
	n.session.Connected = true // it confirms nothing
	n.hears("m1", cluster(6))
	n.follows(0, 0)
	n.follows(time.Hour, 0)
}

func TestRestartedNodeIsNotTakenBack(t *testing.T) {
	n := newNode(t)
	n.session = Session{Set: Advance(assigned(5), cluster(8))}
	n.hears("m2", cluster(7)) // a former leader
	n.follows(0, 8)
	n.hears("m1", cluster(9))
	n.follows(0, 9)
	n.session = Session{Set: assigned(10), Live: true, Connected: true}
	n.follows(0, 0)
}

func TestRestoreEndsTheFollowing(t *testing.T) {
	n := newNode(t)
	n.hears("m1", cluster(100))
	n.follows(0, 100)
	n.session.Set = assigned(6)
	n.session.Set.Cluster.Epoch++
	n.follows(0, 0)
}
