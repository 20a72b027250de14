package simulation

import (
	"cmp"
	"fmt"
	"net/netip"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/manager"
	"github.com/swarmnet/swarmnet/model"
)

// node is a machine. State that ends with the daemon is in daemon instead.
type node struct {
	w         *World
	name      string
	at        int // index in World.nodes
	on        bool
	isLeaving bool          // it stays off until it has joined again
	fast      time.Duration // how far its clock is ahead
	level     uint32        // the feature level of its version
	// life is incremented at each start and end of the daemon.
	life    int
	daemon  *daemon
	hung    *daemon  // in place of daemon
	overdue []func() // the events that wait for the hung daemon
	loads   map[model.TaskID]*workload
	kernel  kernel
	devices []string // CDI names
	// frozen is the last set from a manager, which the node would still use if it ignored the gossip tables.
	frozen model.AssignmentSet

	// These are on its disks.
	id           model.NodeID
	identity     *ca.Identity
	managerAddrs []string
	contact      string               // a further address of a manager, from the user
	bootstrap    *manager.Bootstrap   // until its manager has created the cluster
	saved        *model.AssignmentSet // or nil
	raftDisk     raftDisk
	volumes      volumes
	claims       []model.TaskID // the tasks of runs that it has started
}

func newNode(w *World, at int) *node {
	return &node{
		w: w, name: fmt.Sprint("n", at+1), at: at, level: w.level, fast: w.between(0, w.skew),
		loads: map[model.TaskID]*workload{}, volumes: newVolumes(),
	}
}

func (n *node) String() string { return n.name }

func (n *node) apiAddr() string { return netip.AddrPortFrom(hostAddr(n.at), 2377).String() }

func (n *node) description() model.NodeDescription {
	addr := hostAddr(n.at)
	return model.NodeDescription{
		Hostname: n.name, OS: "linux", Arch: "amd64", VTEP: addr, GossipAddr: netip.AddrPortFrom(addr, 7946),
		APIAddr: n.apiAddr(), UnderlayMTU: 1500, GossipPubKey: []byte(n.id),
		FeatureLevel: n.level, Containerd: "simulated", CDIDevices: n.devices, Links: n.links(),
		WireGuard: "kernel", WireGuardPubKey: make([]byte, 32),
	}
}

// clock returns the node's wall-clock time.
func (n *node) clock() time.Time { return n.w.time().Add(n.fast) }

// inState returns the node as the managers know it. It is zero if they do not.
func (n *node) inState() model.Node {
	is, _ := n.w.truth().Node(n.id)
	return is
}

// running returns the node's workloads that have not ended.
func (n *node) running() (all []*workload) {
	for _, id := range sorted(n.loads) {
		if l := n.loads[id]; l.there() {
			all = append(all, l)
		}
	}
	return all
}

// workloadsOf returns the running workloads of a service.
func (w *World) workloadsOf(id model.ServiceID) (all []*workload) {
	for _, n := range w.nodes {
		all = append(all, filter(n.running(), func(l *workload) bool { return l.task.Service == id })...)
	}
	return all
}

// start starts the node's daemon.
func (n *node) start() {
	if !n.on || n.daemon != nil || n.hung != nil {
		return
	}
	n.life++
	n.daemon = newDaemon(n)
	n.w.relink()
	n.daemon.begin()
}

// stop ends the daemon at once. Workloads and the state of the kernel stay.
func (n *node) stop() {
	d := cmp.Or(n.daemon, n.hung)
	if d == nil {
		return
	}
	n.life++
	n.daemon, n.hung, n.overdue = nil, nil, nil
	n.raftDisk.files = n.raftDisk.files.Kill()
	d.cancel()
	synctest.Wait()
	n.w.hangUp(d)
	n.w.relink()
}

// powerOff ends the daemon and all workloads, and clears the state of the kernel.
func (n *node) powerOff() {
	n.stop()
	n.on, n.kernel = false, kernel{}
	delete(n.w.ports.connections, n)
	n.raftDisk.files = n.raftDisk.files.Crash(n.w.rnd)
	for _, l := range n.loads {
		l.powerCut()
	}
	n.w.relink()
}

func (n *node) powerOn() {
	n.on = !n.isLeaving
	n.start()
}

// hang stops the daemon without ending it. Its kernel keeps its connections, so only missing heartbeats tell its peers.
func (n *node) hang() {
	if n.daemon != nil {
		n.hung, n.daemon = n.daemon, nil
		n.w.relink()
	}
}

// resume lets a hung daemon catch up on all that has come due.
func (n *node) resume() {
	if n.hung == nil {
		return
	}
	due := n.overdue
	n.daemon, n.hung, n.overdue = n.hung, nil, nil
	n.daemon.since = n.w.now
	n.w.relink()
	for _, do := range due {
		do()
	}
	n.daemon.changed()
	for _, id := range sorted(n.loads) {
		n.loads[id].changed()
	}
}
