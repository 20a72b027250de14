package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// managers is the number of nodes, from the first on, that are managers.
const managers = 3

// World is a simulated cluster with its network and machines.
type World struct {
	ranOn map[model.ServiceID]*node // by run

	stoppedInSession map[model.TaskID]bool // nil except in RunWithCutLinks

	// These are nil except in RunWithNetworkChanges.
	protections map[model.NetworkID][]protection
	lastDown    map[model.NodeID]uint64 // the last revision in which the managers took a node for down

	clock
	nodes []*node
	byID  map[model.NodeID]*node
	group *group
	loss  float64 // share of lost datagrams
	links [][]link
	// streams are the session streams with at least one open end.
	streams  []*stream
	data     *dataChecks   // nil in a run without data
	model    *volumeModel  // nil except in RunWithVolumes
	programs *programs     // nil unless real clients run
	figures  *figures      // nil unless the run measures a large cluster
	tables   bool          // see withTables
	faults   bool          // a link or a daemon has failed
	bulk     bool          // see together
	regroups bool          // memberships is about to run
	ended    time.Duration // time when a workload last ended
	failures []string
	trace    []string // actions for the failure report
}

// link is the connection between two nodes.
type link struct {
	up     bool
	cut    bool          // even if both nodes are on one side
	since  time.Duration // time of the last change of up
	notice notice
}

// node is a machine. State that ends with the daemon is in daemon instead.
type node struct {
	w    *World
	id   model.NodeID
	name string
	at   int // index in World.nodes
	side int // of the partition; only nodes on the same side reach each other
	on   bool
	fast time.Duration // how far its clock is ahead
	// life is incremented at each start and end of the daemon, so that events for an earlier one are ignored.
	life    int
	daemon  *daemon
	hung    *daemon  // in place of daemon
	overdue []func() // the events that wait for the hung daemon
	manager *manager // nil on a worker
	disk    model.AssignmentSet
	saved   bool // whether disk has a set
	// frozen is the last set from a manager, which the node would still use if it ignored the gossip tables.
	frozen  model.AssignmentSet
	refused bool // the managers' port is closed for this node, while all other packets arrive
	loads   map[model.TaskID]*workload
	kernel  kernel
	lease   time.Duration // time when the managers last confirmed the node
	volumes volumes
	devices []string       // CDI names
	claims  []model.TaskID // the tasks of runs that it has started
}

// New creates a cluster with the given number of nodes. The first three are managers. It only has an ingress network.
// For every third seed, the nodes' clocks differ by up to an hour.
func New(seed uint64, nodes int) *World { return newWorld(seed, nodes, nil) }

func newWorld(seed uint64, nodes int, f *figures) *World {
	w := &World{clock: clock{rnd: rand.New(rand.NewPCG(seed, 1))}, byID: map[model.NodeID]*node{}, figures: f}
	w.links = make([][]link, nodes)
	for i := range nodes {
		w.links[i] = make([]link, nodes)
		name := fmt.Sprintf("n%d", i+1)
		n := &node{w: w, id: model.NodeID(model.DeriveID("node", name)), name: name, at: i, loads: map[model.TaskID]*workload{}}
		n.volumes.dirs = map[string]directory{}
		if seed%3 == 2 {
			n.fast = time.Duration(rand.New(rand.NewPCG(seed, uint64(2+i))).Int64N(int64(time.Hour)))
		}
		if i < managers {
			n.manager = newManager(n)
		}
		w.nodes = append(w.nodes, n)
		w.byID[n.id] = n
	}
	w.group = newGroup(w)
	w.together(w.nodes, (*node).powerOn)
	w.every(lookEvery, w.look)
	// This is an entry of its own, because ids follow from the number of entries, and the known seeds depend on them.
	w.group.commit([]state.Command{state.RaiseLevel{Level: version.FeatureLevel}})
	return w
}

// together does the same to many nodes, and updates the links once.
func (w *World) together(nodes []*node, do func(*node)) {
	w.bulk = true
	for _, n := range nodes {
		do(n)
	}
	w.bulk = false
	w.relink()
}

// perNode returns a delay that grows with the cluster.
func (w *World) perNode(d time.Duration) time.Duration { return d * time.Duration(len(w.nodes)) }

func (w *World) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%8v ", w.now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

// fail records a failure.
func (w *World) fail(format string, args ...any) {
	if len(w.failures) < 5 {
		w.failures = append(w.failures, fmt.Sprintf("%v: ", w.now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
	}
}

func (n *node) description() model.NodeDescription {
	addr := netip.AddrFrom4([4]byte{198, 18, byte(n.at / 250), byte(n.at%250 + 1)})
	return model.NodeDescription{
		Hostname: n.name, OS: "linux", Arch: "amd64", VTEP: addr, GossipAddr: netip.AddrPortFrom(addr, 7946),
		APIAddr: netip.AddrPortFrom(addr, 2377).String(), UnderlayMTU: 1500, GossipPubKey: []byte(n.id),
		FeatureLevel: version.FeatureLevel, Containerd: "simulated", CDIDevices: n.devices, Links: n.links(),
		WireGuard: "kernel", WireGuardPubKey: make([]byte, 32),
	}
}

// genesis returns the commands that create a cluster with all nodes.
func (w *World) genesis() []state.Command {
	spec := model.DefaultClusterSpec()
	spec.TaskHistory = 1
	ingress := model.NetworkSpec{Name: "ingress", Driver: model.DriverOverlay, Ingress: true}
	if w.figures != nil {
		spec.MemoryBudget = 2 << 30
		ingress.IPAM = []model.IPAMConfig{{Subnet: netip.MustParsePrefix("10.255.0.0/20")}}
	}
	cmds := []state.Command{
		state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.DeriveID("cluster")), Spec: spec}},
		state.CreateNetwork{Network: model.Network{ID: model.NetworkID(model.DeriveID("network", "ingress")),
			Spec: ingress}},
	}
	for i, n := range w.nodes {
		role := model.RoleWorker
		if n.manager != nil {
			role = model.RoleManager
		}
		cmds = append(cmds, state.CreateNode{Node: model.Node{ID: n.id, Role: role, Spec: model.NodeSpec{Role: role}}})
		if n.manager != nil {
			cmds = append(cmds, state.SetRaftID{Node: n.id, RaftID: uint64(i + 1)})
		}
	}
	return cmds
}

// clock returns the node's wall-clock time.
func (n *node) clock() time.Time { return n.w.time().Add(n.fast) }

// start starts the node's daemon.
func (n *node) start() {
	if !n.on || n.daemon != nil {
		return
	}
	n.life++
	n.daemon = newDaemon(n)
	n.w.relink()
	n.daemon.begin()
}

// stop ends the daemon at once. Workloads and the state of the kernel stay.
func (n *node) stop() {
	if n.daemon == nil {
		return
	}
	n.life++
	n.daemon, n.w.faults = nil, true
	if n.manager != nil {
		n.manager.forget()
	}
	n.w.relink()
	n.w.hangUp(n)
}

// powerOff ends the daemon and all workloads, and clears the state of the kernel.
func (n *node) powerOff() {
	n.stop()
	n.on = false
	n.kernel = kernel{}
	for _, l := range n.loads {
		l.powerCut()
	}
	n.w.relink()
}

func (n *node) powerOn() {
	n.on = true
	n.start()
}

// guard returns a function that calls do if the node's current daemon is still running.
func (n *node) guard(do func()) func() {
	life := n.life
	return func() {
		switch {
		case n.life != life:
		case n.hung != nil:
			n.overdue = append(n.overdue, do)
		case n.daemon != nil:
			do()
		}
	}
}
