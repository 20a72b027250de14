package simulation

import (
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// These are the delays of an agent.
const (
	pauseFirst, pauseLast = 20 * time.Millisecond, time.Second // between attempts to open a session
	welcomeWithin         = 3 * time.Second
	planAfter             = 5 * time.Millisecond
	// An agent pauses for twice the time of its last plan. That is taken to depend on the size of its set.
	pausePerObject, mostPause = 25 * time.Microsecond, 100 * time.Millisecond
	kernelFirst, kernelLast   = 5 * time.Millisecond, 150 * time.Millisecond // until the desired state is applied
	lookAgainEvery            = 5 * time.Second
)

// daemon is a node's agent from its start to its end.
type daemon struct {
	*node
	since    time.Duration
	fold     session.Fold
	assigned model.AssignmentSet // from the managers, or from the disk
	set      model.AssignmentSet // assigned, advanced by the gossip tables
	have     bool                // whether there is a set
	live     bool                // a manager has sent set since this start
	epoch    uint64
	outbox   session.Outbox
	stream   *stream       // to a manager, or nil
	welcomed bool          // the manager has accepted the session
	sessions time.Duration // time when it did so
	next     int
	told     uint64 // last revision acknowledged on the stream
	asked    bool   // a complete set has been requested

	switchReport  model.SwitchReport
	retestsSwitch bool // reportSwitch is due again

	confirmed  uint64 // revision of the last heartbeat
	confirms   bool   // the stream has had one
	follower   tables.Follower
	tablesDue  time.Time
	publisher  tables.Publisher
	endpoints  tables.OwnEndpoints
	endedPeers tables.EndedPeers
	dropped    map[model.EndpointID]uint64       // their tasks have ended, as the node has learned in this epoch
	lastKnown  map[model.ServiceID]model.Service // the services of the node's tasks

	gossip   *gossiper
	runners  map[model.TaskID]*runner
	want     desired.NodeState
	planned  model.AssignmentSet // input of want and names
	names    *records.Records
	readings changes.Log
	reading  *changes.Step // of the last plan
	planner  desired.Planner
	book     records.Book
	paused   time.Duration // no plan begins before
	planning bool
	applying bool
	dirty    bool
	uses     inventory.Uses
	reports  inventory.Outbox
	former   []model.NodeID
}

func newDaemon(n *node) *daemon {
	d := &daemon{node: n, since: n.w.now, runners: map[model.TaskID]*runner{}, next: n.w.rnd.IntN(16)}
	d.assigned, d.set, d.have = n.disk, n.disk, n.saved
	d.dropped, d.lastKnown = map[model.EndpointID]uint64{}, map[model.ServiceID]model.Service{}
	d.gossip = newGossiper(d)
	d.endpoints.Rows = d.gossip
	return d
}

func (d *daemon) begin() {
	if d.w.data != nil {
		d.openVolumes()
	}
	d.changed()
	d.connect(0)
	d.periodic(lookAgainEvery, d.changed)
	d.gossip.begin()
}

// guard returns a function that calls do if this daemon is still running.
func (d *daemon) guard(do func()) func() {
	return func() {
		switch d {
		case d.node.hung:
			d.overdue = append(d.overdue, do)
		case d.node.daemon:
			do()
		}
	}
}

// periodic calls do in each period while the daemon runs.
func (d *daemon) periodic(every time.Duration, do func()) {
	var again func()
	again = d.guard(func() {
		do()
		d.w.after(every, again)
	})
	d.w.after(d.w.between(0, every), again)
}
