package simulation

import (
	"cmp"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// This file has the commands that change the nodes and the group of managers.

func (d *driver) changeAvailability() {
	n := d.pickNode()
	to := model.AvailabilityActive
	if n.inState().Spec.Availability == to && !d.flag("active", 3) {
		to = model.AvailabilityDrain
	}
	d.data.hasInterventions = true
	d.changeNode(n, func(spec *model.NodeSpec) { spec.Availability = to })
}

func (w *World) endDrain(n *node) {
	if n.inState().Spec.Availability != model.AvailabilityActive {
		w.changeNode(n, func(spec *model.NodeSpec) { spec.Availability = model.AvailabilityActive })
	}
}

// changeRole promotes a worker, or demotes a manager.
func (d *driver) changeRole() {
	n, role := d.pickNode(), model.RoleManager
	if n.inState().Spec.Role == role {
		role = model.RoleWorker
	}
	d.noteDisruption()
	d.changeNode(n, func(spec *model.NodeSpec) { spec.Role = role })
}

// upgrade restarts a daemon with the newest version.
func (d *driver) upgrade() {
	if old := filter(d.nodes, func(n *node) bool { return n.level < version.FeatureLevel }); len(old) > 0 {
		n := d.pickOf(old)
		n.level = version.FeatureLevel
		d.restart(n)
	}
}

func (w *World) restart(n *node) {
	if n.daemon != nil {
		w.addFault(n, w.between(0, time.Second), n.start)
		n.stop()
	}
}

// pickWorker chooses a node that is no part of the group of managers, or nil.
func (d *driver) pickWorker() *node {
	workers := filter(d.withRole(model.RoleWorker), func(n *node) bool { return n.inState().RaftID == 0 })
	if len(workers) == 0 {
		return nil
	}
	return d.pickOf(workers)
}

func (d *driver) rejoinWorker() {
	if n := d.pickWorker(); n != nil {
		d.rejoin(n, d.flag("limited-token", 2))
	}
}

// rejoin lets a worker leave the cluster, and join it as a new node.
func (d *driver) rejoin(n *node, withLimitedToken bool) {
	d.data.hasInterventions = true
	d.noteDisruption()
	n.powerOff()
	n.isLeaving = true
	token := d.joinToken(model.RoleWorker)
	if withLimitedToken {
		created, _ := d.api.CreateJoinToken(d.ctx, &pb.CreateJoinTokenRequest{Role: pb.Role_ROLE_WORKER, MaxUses: 1})
		token = created.GetToken()
	}
	n.join(token)
	n.isLeaving = false
	n.powerOn()
}

func (d *driver) backUp() {
	archive := pb.NewArchiveClient(d.admin)
	if drain(d.World, &pb.BackupRequest{}, archive.Backup) == nil {
		d.backup = d.truth()
		_, _ = archive.RecordBackup(d.ctx, &pb.RecordBackupRequest{})
	}
}

// restore loses the logs of all managers, and lets one of them go on from the backup. The user then joins the hosts that
// the backup lacks, and promotes the former managers.
func (d *driver) restore() {
	wasManager := func(n *node) bool {
		was, _ := d.backup.Node(n.id)
		return was.RaftID != 0 && n.identity.Role() == model.RoleManager && n.on && n.raftDisk.isHealthy()
	}
	candidates := filter(d.nodes, wasManager)
	if was, _ := d.backup.Cluster(); len(candidates) == 0 || was.CA.Stage != candidates[0].identity.RootStage() {
		return // another root needs new certificates for all nodes
	}
	first, former := d.pickOf(candidates), d.withRole(model.RoleManager)
	d.noteDisruption()
	for _, n := range filter(d.nodes, func(n *node) bool { return n.identity.Role() == model.RoleManager }) {
		n.stop()
		n.raftDisk.files = vfs.NewMem()
		d.addFault(nil, d.between(0, 5*time.Second), n.start)
	}
	first.fast = 0 // a restore needs a correct clock, which orders the epochs
	self, _ := d.backup.Node(first.id)
	recovery := manager.Recovery{
		FS: first.raftDisk.files, DataDir: managerDir, Addr: first.apiAddr(), Now: d.time(), Identity: first.identity,
		MaxLevel: first.level, SegmentSize: segmentSize,
	}
	if _, err := manager.Restore(recovery, d.backup, self); err != nil {
		d.abort("the backup cannot be restored: %v", err)
	}
	first.saved = nil // its roles are older than the restore
	first.start()
	d.takeOutputs()
	d.restored(first.manager().View())
	for _, n := range d.nodes {
		n.follow(first)
		if _, known := d.backup.Node(n.id); !known {
			d.rejoin(n, false)
		}
	}
	if !d.flag("alone", 3) {
		d.run(10 * time.Second)
		for _, n := range former {
			d.changeNode(n, func(spec *model.NodeSpec) { spec.Role = model.RoleManager })
		}
	}
}

// restored tells the judges of a restore.
func (w *World) restored(s *state.State) {
	w.lastIndex = 0
	w.ports = newPortChecks(w)
	clear(w.protections)
	clear(w.lastDown)
	w.setTruth(s)
	w.data.restored()
	w.model.restored()
}

// follow tells a node of a manager, as `swarmnet cluster join` does.
func (n *node) follow(manager *node) {
	n.contact = manager.apiAddr()
	if running := cmp.Or(n.daemon, n.hung); running != nil {
		running.session.Follow([]string{n.contact})
	}
}

// tellStrayNodes helps the nodes that were away while all managers that they know were demoted.
func (w *World) tellStrayNodes() {
	managers := w.withRole(model.RoleManager)
	for _, n := range w.nodes {
		isKnown := func(m *node) bool { return m.apiAddr() == n.contact || slices.Contains(n.managerAddrs, m.apiAddr()) }
		if len(managers) > 0 && !slices.ContainsFunc(managers, isKnown) {
			n.follow(managers[0])
		}
	}
}
