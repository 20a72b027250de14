package simulation

import (
	"context"
	"log/slog"
	"testing/synctest"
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
	planAfter = 5 * time.Millisecond
	// An agent pauses for twice the time of its last plan. That is taken to depend on the size of its set.
	pausePerObject, mostPause = 25 * time.Microsecond, 100 * time.Millisecond
	kernelFirst, kernelLast   = 5 * time.Millisecond, 150 * time.Millisecond // until the desired state is applied
	lookAgainEvery            = 5 * time.Second
)

// daemon is a node's agent and manager from its start to its end.
type daemon struct {
	*node
	ctx    context.Context
	cancel context.CancelFunc
	since  time.Duration

	host        *managerHost // nil unless it runs a manager
	wantedRole  model.Role
	newestEpoch uint64 // of the cluster, if a successor has announced it
	isRenewing  bool   // its certificate

	session  *session.Session
	assigned model.AssignmentSet // from the managers, or from the disk
	set      model.AssignmentSet // assigned, advanced by the gossip tables
	have     bool                // whether there is a set
	live     bool                // a manager has sent set since this start
	epoch    uint64
	peer     *node // the manager of its session, or nil

	leases        map[model.TaskID]time.Duration // when each began
	renewsLeases  bool
	paths         []model.PeerPath
	switchReport  model.SwitchReport
	retestsSwitch bool // reportSwitch is due again

	follower   tables.Follower
	tablesDue  time.Time
	publisher  tables.Publisher
	endpoints  tables.OwnEndpoints
	endedPeers tables.EndedPeers
	dropped    map[model.EndpointID]droppedEndpoint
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
	looked   time.Duration // see look
	paused   time.Duration // no plan begins before
	planning bool
	applying bool
	dirty    bool
	uses     inventory.Uses
}

func newDaemon(n *node) *daemon {
	d := &daemon{node: n, since: n.w.now, runners: map[model.TaskID]*runner{}, wantedRole: n.identity.Role()}
	d.ctx, d.cancel = context.WithCancel(n.w.ctx)
	d.dropped, d.lastKnown = map[model.EndpointID]droppedEndpoint{}, map[model.ServiceID]model.Service{}
	d.gossip = newGossiper(d)
	d.endpoints.Rows = d.gossip
	return d
}

func (d *daemon) begin() {
	d.followRole()
	d.newSession()
	d.openVolumes()
	d.runSession()
	d.periodic(lookAgainEvery, d.changed)
	d.periodic(leaseInterval, d.renewLeases)
	d.gossip.begin()
}

func (d *daemon) hasEnded() bool { return d != d.node.daemon && d != d.node.hung }

func (d *daemon) logger() *slog.Logger {
	if d.w.details == nil {
		return slog.New(slog.DiscardHandler)
	}
	return d.w.details.With("node", d.name)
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

// afterOnce calls do after a delay, unless isPending says that such a call is already due.
func (d *daemon) afterOnce(isPending *bool, delay time.Duration, do func()) {
	if *isPending {
		return
	}
	*isPending = true
	d.w.after(delay, d.guard(func() {
		*isPending = false
		do()
	}))
}

// post lets one of the daemon's goroutines call the simulation.
func (d *daemon) post(what string, do func()) { d.w.post(d.name+" "+what, d.guard(do)) }

// spawn runs code of the product in a goroutine, and passes its result to then.
func (d *daemon) spawn(what string, run func(context.Context) error, then func(error)) {
	go func() {
		err := run(d.ctx)
		d.post(what, func() { then(err) })
	}()
	synctest.Wait()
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
