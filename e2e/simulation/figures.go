package simulation

import (
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// figures are what the run of a large cluster measures. The methods that the cluster calls do nothing on nil.
type figures struct {
	stirred time.Duration // time when the managers' state or the input of a node's plan last changed
	// changes has the changes of endpoints in the current scene.
	changes map[change]*spread
	// arrived has the changes that each daemon has got from the managers since its last plan.
	arrived map[*daemon][]change
	// knows has the time since when each node has each of its networks.
	knows      map[*node]map[model.NetworkID]time.Duration
	counting   bool // whether bytes is counted
	bytes      int  // of the messages of the gossip's tables
	batchBytes int  // of the batches in all messages so far
}

// change is a new state of an endpoint's row, or the managers' decision to stop a task.
type change struct {
	endpoint model.EndpointID
	state    gossip.EndpointState
	stopped  model.TaskID
}

// spread measures how long a change takes to reach the nodes that have its network.
type spread struct {
	began time.Duration
	took  time.Duration // until the last of them had it in its plan
}

func newFigures() *figures {
	return &figures{
		changes: map[change]*spread{}, arrived: map[*daemon][]change{},
		knows: map[*node]map[model.NetworkID]time.Duration{},
	}
}

func (f *figures) published(now time.Duration, id model.EndpointID, s gossip.EndpointState) {
	if f != nil {
		f.changes[change{endpoint: id, state: s}] = &spread{began: now}
	}
}

func (f *figures) committed(now time.Duration, all []state.Change) {
	if f == nil || len(all) == 0 {
		return
	}
	f.stirred = now
	for _, c := range all {
		was, had := c.Before.(model.Task)
		if is, _ := c.After.(model.Task); had && was.Desired == model.DesireRunning && is.Desired > was.Desired {
			f.changes[change{stopped: is.ID}] = &spread{began: now}
		}
	}
}

// told notes the stops that are new in a set from the managers. It must be called before the daemon adopts that set.
func (f *figures) told(d *daemon, set model.AssignmentSet) {
	if f == nil || sameMap(set.Endpoints, d.assigned.Endpoints) {
		return
	}
	for id, e := range set.Endpoints {
		if e.Desired > model.DesireRunning && d.assigned.Endpoints[id].Desired == model.DesireRunning {
			f.arrived[d] = append(f.arrived[d], change{stopped: e.Task})
		}
	}
}

// planned notes what a daemon's plan knows that the one before did not.
func (f *figures) planned(d *daemon, last *changes.Step) {
	if f == nil {
		return
	}
	now, is := d.w.now, d.reading
	if last == nil {
		last = &changes.Step{}
	}
	hasSameNodes := sameMap(last.View.Nodes, is.View.Nodes) || maps.Equal(last.View.Nodes, is.View.Nodes)
	if last.Set.Revision != is.Set.Revision || !hasSameNodes {
		f.stirred = now
	}
	if !sameMap(last.Set.Networks, is.Set.Networks) {
		was := f.knows[d.node]
		f.knows[d.node] = map[model.NetworkID]time.Duration{}
		for id := range is.Set.Networks {
			since, ok := was[id]
			if !ok {
				since = now
			}
			f.knows[d.node][id] = since
		}
	}
	reached := func(c change, matters time.Duration) {
		if s := f.changes[c]; s != nil {
			s.took = max(s.took, now-max(s.began, matters))
		}
	}
	for _, c := range f.arrived[d] {
		reached(c, 0)
	}
	delete(f.arrived, d)
	gossip.Differ(last.View, is.View, func(id model.EndpointID) {
		row, has := is.View.Endpoints[id]
		// The row of an ended task expires long after all is right.
		if expired := !has && last.View.Endpoints[id].State == gossip.EndpointDraining; !expired {
			f.stirred = now
		}
		if since, ok := f.knows[d.node][max(row.Network, last.View.Endpoints[id].Network)]; ok {
			reached(change{endpoint: id, state: row.State}, since)
		}
	})
}

// takeSpread returns the number of changes since the last call, and the time within which 99 of 100 were known.
func (f *figures) takeSpread() (n int, within time.Duration) {
	var took []time.Duration
	for _, s := range f.changes {
		if s.took > 0 { // else the next change has overtaken it everywhere
			took = append(took, s.took)
		}
	}
	f.changes = map[change]*spread{}
	if len(took) == 0 {
		return 0, 0
	}
	slices.Sort(took)
	return len(took), took[(len(took)-1)*99/100] // of fewer than 100, one may have met a lost packet
}

// packetOverhead is the size of the headers of IPv4, UDP and memberlist, with its encryption.
const packetOverhead = 28 + 35

func (f *figures) sent(m gossip.Message) {
	if f != nil {
		f.batchBytes += sizeOfBatches(m.Batches)
	}
	if f != nil && f.counting {
		f.bytes += len(must(m.Encode())) + packetOverhead
	}
}

func sizeOfBatches(batches []*gossip.Signed) (bytes int) {
	for _, b := range batches {
		bytes += len(b.Payload)
	}
	return bytes
}
