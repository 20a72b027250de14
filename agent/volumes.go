package agent

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/internal/storage/volumename"
	"github.com/swarmnet/swarmnet/internal/timing/hang"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// sizesTimeout is the time in which a node measures volumes for a manager, which waits a little longer.
const sizesTimeout = 8 * time.Second

// Volumes connects the inventory of the node's volumes with its tasks and with the managers.
type Volumes struct {
	a              *Agent
	inventory      *inventory.Inventory // nil without Workloads.Containers
	formerNodeIDs  []model.NodeID       // the ids that this host has had in the cluster, for the session
	hasAsked       bool                 // follow has asked the managers
	checksLostData atomic.Bool          // enables the check that keeps a task from starting on a volume with lost data
	measuring      hang.Calls[*uint64]  // the running measurements, which may hang on a dead disk
}

// Volumes returns the agent's part for volumes. Its methods need Workloads.Containers in the Config.
func (a *Agent) Volumes() *Volumes { return a.volumes }

func newVolumes(a *Agent) *Volumes {
	v, cfg := &Volumes{a: a}, a.cfg
	if cfg.Workloads.Containers == nil {
		return v
	}
	v.inventory = inventory.Open(cfg.Workloads.Containers, cfg.Logger)
	if a.inCluster() {
		machine := model.Machine{Hostname: cfg.Hostname, Addr: cfg.VTEP}
		v.formerNodeIDs = v.inventory.Join(cfg.ClusterID, inventory.Identity{Node: cfg.NodeID, Machine: machine})
	}
	return v
}

// start takes the first inventory, which the session's first message needs.
func (v *Volumes) start(ctx context.Context, g *errgroup.Group) {
	if v.inventory == nil {
		return
	}
	// There is no plan yet. So use the tasks that the previous daemon has planned, and the node's own sandboxes.
	localState, _ := v.a.readLocalState()
	tasks := map[model.TaskID]model.Task{}
	maps.Copy(tasks, v.a.planning.planned.Tasks)
	maps.Copy(tasks, localState.Tasks)
	v.inventory.Follow(tasks, v.a.isWorkloadRunning)
	v.inventory.Start(ctx, v.a.session.Volumes)
	g.Go(func() error { v.inventory.Run(ctx); return nil })
}

// follow passes the tasks of a plan to the inventory. live means that the set is from a manager. Only planLoop calls
// it.
//
// With the first live set, it also asks the managers which volumes services need. So the inventory knows that
// without a manager, even for a volume whose service has no task here.
func (v *Volumes) follow(ctx context.Context, wg *sync.WaitGroup, set model.AssignmentSet, live bool) {
	if v.inventory == nil {
		return
	}
	v.inventory.Follow(set.Tasks, v.a.isWorkloadRunning)
	// A task waits for lost data only if managers can record a user's decision to start empty, which ends the wait.
	hasAssignments := set.Cluster.FeatureLevel != 0
	v.checksLostData.Store(v.a.inCluster() && hasAssignments)
	if live && hasAssignments && !v.hasAsked {
		v.hasAsked = true
		wg.Go(func() {
			if names, _ := v.a.cfg.Workloads.Containers.VolumeNames(); names != nil { // the node has volumes
				v.Needs(ctx)
			}
		})
	}
}

// Needs asks the managers which of the named volumes are needed by services, and stores the answer in the inventory.
// Without names, it asks about all. known is false if no manager answers.
func (v *Volumes) Needs(ctx context.Context, names ...string) (needs *pb.VolumeNeedsResponse, known bool) {
	if !v.a.inCluster() {
		return nil, true // outside a cluster, no service needs any
	}
	needs, err := v.a.session.VolumeNeeds(ctx, names)
	for name, service := range needs.GetServices() {
		v.inventory.Change(name, func(u *inventory.Use) { u.Service = service })
	}
	// A generation numbers the managers' decisions on which node's copy of a volume is the current one.
	for name, generation := range needs.GetGenerations() {
		v.inventory.Change(name, func(u *inventory.Use) { u.Generation = max(u.Generation, generation) })
	}
	return needs, err == nil
}

// Report returns the node's record of a volume, and the last service that is known to have needed it.
func (v *Volumes) Report(name string) (r model.VolumeReport, service string) {
	e := v.inventory.Entry(name)
	return e.VolumeReport, e.Service
}

// Changed reports a volume to the managers at once, after it was created or deleted. Even an empty Change causes that.
func (v *Volumes) Changed(name string, deleted bool) {
	v.inventory.Change(name, func(u *inventory.Use) {
		if deleted {
			u.Delete()
		}
	})
}

// Hold must precede the deletion or replacement of a volume, which would otherwise look like a loss of data. Call
// release after Changed or Replaced.
func (v *Volumes) Hold(name string) (release func()) { return v.inventory.Hold(name) }

// HoldWriters keeps the matching tasks and sandboxes from starting until release is called. There may be one hold at a
// time.
func (v *Volumes) HoldWriters(matches func(model.Task) bool) (release func()) {
	return v.a.runners.HoldWriters(matches)
}

// MayWrite reports whether a task or sandbox with a writable mount runs or is starting. Its state can lag behind.
func (v *Volumes) MayWrite(id model.TaskID) bool { return v.a.runners.MayWrite(id) }

// Replaced reports a volume to the managers at once, after an import. byMove means that the import is part of a move
// between nodes. In both cases, the inventory keeps the managers' decisions about the volume.
func (v *Volumes) Replaced(name string, byMove bool) {
	v.inventory.Change(name, func(u *inventory.Use) {
		u.Replaced = true
		u.Moved = byMove
	})
}

// storeRecord stores the managers' record of a volume on the node. It has their decisions, such as whether this copy is
// the current one, or whether a user has accepted its loss.
func (v *Volumes) storeRecord(c model.VolumeCopy) {
	if v.inventory != nil {
		v.inventory.Change(c.Name, func(u *inventory.Use) { u.Record = c })
	}
}

// checkData returns an error if a workload would start without data that one of its volumes has had.
func (v *Volumes) checkData(t model.Task) error {
	for _, u := range t.Spec.LocalVolumes() {
		if v.checksLostData.Load() && v.inventory.LacksData(u.Name) {
			return model.CauseVolumeLost.Of(u.Name).Errorf("the data of %s is missing: mount its disk, "+
				"or run `swarmnet volume forget %s` on a manager to start empty", volumename.In(t.Spec, u.Name), u.Name)
		}
	}
	return v.checkNotInDocker(t)
}

func (v *Volumes) sizes(ctx context.Context, names []string) map[string]uint64 {
	if v.inventory == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	out := map[string]uint64{}
	for _, name := range names {
		size, _ := v.measuring.Do(name, sizesTimeout, func() *uint64 {
			if size, err := inventory.Size(ctx, v.a.cfg.Workloads.Containers, name); err == nil {
				return &size
			}
			return nil
		})
		if size != nil {
			out[name] = *size
		}
	}
	return out
}

// reportNow passes the present state of an ended task's volumes to the session.
func (v *Volumes) reportNow(t model.Task) {
	if names := anonymousVolumes(t); names != nil && v.inventory != nil {
		v.inventory.Recheck(names)
	}
}
