package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Use is the number of some objects of the kernel, and the most that there can be. Limit is 0 if it is unknown.
type Use struct{ Used, Limit int }

// Capacity has the limits that tasks and nodes use up, besides Conntrack.
type Capacity struct {
	// ARP and NDP are the neighbour entries of all namespaces. Permanent entries do not count.
	ARP, NDP Use
	// Inotify are the instances of the user who has most.
	Inotify Use
	// PIDs and Threads are the threads of the machine, against kernel.pid_max and kernel.threads-max.
	PIDs, Threads Use
	// BridgePorts are the ports of the fullest bridge in the fabric.
	BridgePorts Use
	// Ingress are the addresses of the ingress network. Each node needs one.
	Ingress Use
	// ReceiveBuffer is net.core.rmem_max in octets, or 0 if it is unknown.
	ReceiveBuffer int
}

const (
	// nearlyFull is the percentage of a limit from which there is a note.
	nearlyFull = 80
	// vxlanFlows is the most conntrack entries that the VXLAN packets to and from one node take.
	vxlanFlows = 126
	// Gossip asks for gossipBuffer octets, and needs them for the bursts of manyNodes.
	gossipBuffer, manyNodes = 2 << 20, 100
)

// persistOnHost follows a sysctl command whose setting only the host can change.
const persistOnHost = " (on the host, if the daemon runs in a container), and make it permanent in /etc/sysctl.d"

// capacity warns before a limit is reached.
func capacity(f Facts) (out []Finding) {
	c := f.Capacity
	raise := func(u Use, keys ...string) string {
		for i := range keys { // each further setting is half of the one before
			keys[i] += fmt.Sprint("=", min(4*u.Limit, 1<<22)>>i)
		}
		return "`sysctl -w " + strings.Join(keys, " ") + "`" + persistOnHost
	}
	const arp, ndp = "net.ipv4.neigh.default.gc_thresh", "net.ipv6.neigh.default.gc_thresh"
	var fine []string
	for _, l := range []struct {
		Use
		what, then, cure string
	}{
		{c.ARP, "ARP entries", "the neighbour table overflows and packets to new addresses are dropped",
			raise(c.ARP, arp+"3", arp+"2")},
		{c.NDP, "NDP entries", "the neighbour table overflows and packets to new addresses are dropped",
			raise(c.NDP, ndp+"3", ndp+"2")},
		{c.Inotify, "inotify instances", `containers get "too many open files"`,
			raise(c.Inotify, "fs.inotify.max_user_instances")},
		{c.PIDs, "process ids", "no task or thread can start", raise(c.PIDs, "kernel.pid_max")},
		{c.Threads, "threads", "no task or thread can start", raise(c.Threads, "kernel.threads-max")},
		{c.BridgePorts, "ports of a bridge", "no more containers on this node can join that network",
			"the limit is fixed: use more nodes or more networks"},
		{c.Ingress, "addresses of the network ingress", "new nodes cannot join the routing mesh",
			"add a subnet with `swarmnet network update --subnet-add auto ingress`"},
	} {
		found := fmt.Sprintf("%d of %d %s", l.Used, l.Limit, l.what)
		switch {
		case l.Limit == 0:
		case 100*int64(l.Used) >= nearlyFull*int64(l.Limit):
			out = append(out, Finding{"capacity", Note, found + " are in use: at the limit, " + l.then, l.cure})
		default:
			fine = append(fine, found)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Rooms)) {
		if r := f.Rooms[name]; r.NearlyFull() {
			found := r.Describe(name) + ": at the limit, new tasks wait"
			out = append(out, Finding{"capacity", Note, found, r.Cure(name)})
		}
	}
	nodes := len(f.Nodes)
	if limit := f.Conntrack.Limit; limit > 0 && 2*vxlanFlows*nodes > limit {
		found := fmt.Sprintf("VXLAN packets of %d nodes can take %d of %d conntrack entries",
			nodes, vxlanFlows*nodes, limit)
		out = append(out, Finding{"capacity", Note, found,
			raise(Use{Limit: vxlanFlows * nodes}, "net.netfilter.nf_conntrack_max")})
	}
	if c.ReceiveBuffer > 0 && c.ReceiveBuffer < gossipBuffer && nodes >= manyNodes {
		found := fmt.Sprintf("the UDP receive buffer is limited to %d bytes: "+
			"gossip bursts from %d nodes overflow it, which delays updates",
			c.ReceiveBuffer, nodes)
		cure := fmt.Sprintf("`sysctl -w net.core.rmem_max=%d`, and restart the daemon", gossipBuffer)
		out = append(out, Finding{"capacity", Note, found, cure})
	}
	if len(out) == 0 && len(fine) > 0 {
		return one("capacity", OK, strings.Join(fine, ", "), "")
	}
	return out
}
