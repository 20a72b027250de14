package simulation

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/internal/storage/inventory"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// This file connects the model of an agent with its real session.

const leaseInterval, leaseTimeout = time.Second, 2 * time.Second

func (d *daemon) newSession() {
	options := append(d.dialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	d.session = session.New(session.Config{
		Dial: func(_ context.Context, addr string) (*grpc.ClientConn, error) {
			return grpc.NewClient(passthrough+addr, options...)
		},
		VolumeRecord: func(c model.VolumeCopy) {
			d.post("gets a volume's record", func() {
				d.uses.Change(c.Name, func(u *inventory.Use) { u.Record = c })
				d.stepVolumes()
			})
		},
		Checkup: func(context.Context, *pb.CheckupQuestion) (*pb.Checkup, error) { return &pb.Checkup{}, nil },
		Floating: func(context.Context, model.FloatingSpec) (*pb.FloatingAnswer, error) {
			return &pb.FloatingAnswer{Interface: "eth0"}, nil
		},
		Former: d.volumes.ledger.Join("simulated", inventory.Identity{Node: d.id, Machine: d.description().Machine()}),
		Node:   d.id, Managers: d.managerAddrs, Describe: d.description, Last: d.saved, Binds: sharedFolders{d},
		Logger: d.logger(), Rand: rand.New(rand.NewPCG(d.w.rnd.Uint64(), 0)),
	})
	if d.contact != "" {
		d.session.Follow([]string{d.contact})
	}
	d.readSession()
	d.set = d.assigned
}

func (d *daemon) runSession() {
	go func() {
		for {
			select {
			case <-d.ctx.Done():
				return
			case <-d.session.Changed():
				d.post("has news", d.readSession)
			}
		}
	}()
	d.spawn("session", d.session.Run, func(error) {})
}

// readSession takes the session's current state and assignments.
func (d *daemon) readSession() {
	r := d.session.Read()
	isSameSet := d.have && r.Set.Revision == d.assigned.Revision && r.Set.Cluster.Epoch == d.assigned.Cluster.Epoch
	isSame := isSameSet && r.Live == d.live
	isNew := r.Have && !isSame
	d.w.figures.told(d, r.Set)
	d.assigned, d.have, d.live, d.epoch, d.peer = r.Set, r.Have, r.Live, r.Epoch, d.w.byAddr[r.Manager]
	if isNew && r.Live {
		d.saved, d.frozen = &r.Set, r.Set
	}
	if isNew {
		d.followAssignedRole()
	}
	d.changed()
}

// tell calls the session, and lets it send the message. Otherwise Go's scheduler would decide if two calls share one.
func (d *daemon) tell(call func(*session.Session)) {
	call(d.session)
	synctest.Wait()
}

// acknowledge reports that the kernel follows a set.
func (d *daemon) acknowledge(set model.AssignmentSet) {
	if d.live && set.Cluster.Epoch == d.assigned.Cluster.Epoch {
		d.tell(func(s *session.Session) { s.Applied(set.Revision) })
	}
}

// reportPaths tells the managers which peers the node has lost.
func (d *daemon) reportPaths() {
	d.paths = nil
	for at, o := range d.gossip.others {
		if o.listed && o.seen && !o.alive && d.w.figures == nil {
			d.paths = append(d.paths, model.PeerPath{Node: d.w.nodes[at].name, Kind: model.PathUnreachable})
		}
	}
	d.tell(func(s *session.Session) { s.Paths(d.paths) })
}

// renewLeases renews the leases of the tasks with fencing.
func (d *daemon) renewLeases() {
	needsLease := func(r *runner) bool {
		return r.want.Spec.NodeLoss.FenceAfter > 0 && r.want.Desired < model.DesireShutdown && !r.want.Status.State.Terminal()
	}
	if d.renewsLeases || !slices.ContainsFunc(sorted(d.runners), func(id model.TaskID) bool { return needsLease(d.runners[id]) }) {
		return
	}
	d.renewsLeases = true
	began := d.w.now
	var tasks []model.TaskID
	renew := func(ctx context.Context) (err error) {
		tasks, _, err = d.session.RenewLeases(ctx, leaseTimeout)
		return err
	}
	d.spawn("has leases", renew, func(err error) {
		d.renewsLeases = false
		if err != nil {
			return
		}
		d.leases = map[model.TaskID]time.Duration{}
		for _, id := range tasks {
			d.leases[id] = began
			if l := d.loads[id]; l != nil {
				l.lease(began)
			}
		}
	})
}

// lacksLease reports whether a task with fencing must not start.
func (d *daemon) lacksLease(t model.Task) bool {
	began, has := d.leases[t.ID]
	return t.Spec.NodeLoss.FenceAfter > 0 && (!has || d.w.now-began >= t.Spec.NodeLoss.FenceAfter)
}

// sharedFolders is the session.BindWatcher of a node. All nodes have the sources of bind mounts on one share.
type sharedFolders struct{ d *daemon }

func (f sharedFolders) Watch(paths map[string]bool, _ []string, _ bool) {
	f.d.post("watches folders", func() {
		for _, r := range f.Refresh(paths) {
			f.d.tell(func(s *session.Session) { s.Bind(r) })
		}
	})
}

func (sharedFolders) Refresh(paths map[string]bool) (reports []model.BindReport) {
	for _, path := range sorted(paths) {
		reports = append(reports, model.BindReport{Path: path, State: model.BindFilled, Remote: true})
	}
	return reports
}

func (sharedFolders) Find(req *pb.FindPathsRequest) *pb.NodePaths {
	found := &pb.NodePaths{}
	for range req.GetPaths() {
		found.States = append(found.States, pb.PathState_PATH_STATE_PRESENT)
		found.Details = append(found.Details, &pb.PathDetails{Remote: true})
	}
	return found
}
