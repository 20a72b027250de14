// Package doctor evaluates the observations of a host. It reports problems that keep the host's networks from working,
// and their remedies. The package is pure. Package doctor/kernel makes the observations.
package doctor

import (
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/ipam"
	"github.com/swarmnet/swarmnet/model"
)

// Verdict is the severity of a finding.
type Verdict string

const (
	OK    Verdict = "ok"
	Note  Verdict = "note"  // for information, or the check was not possible
	Wrong Verdict = "wrong" // networks do not work correctly
)

// Finding is the outcome of one check.
type Finding struct {
	Check   string // name of the check, one word
	Verdict Verdict
	Found   string
	Cure    string // remedy; empty if none is needed
}

// Facts are the observations of a host. A zero value means that something was not checked.
type Facts struct {
	Now time.Time
	// Daemon is the reason why the daemon does not answer. It is empty if the daemon answers.
	Daemon string
	// DaemonDenied is set if this user may not open the daemon's socket. NoUnit is set if systemd cannot start a daemon.
	DaemonDenied, NoUnit bool
	// Fresh is set if the host has neither a cluster nor a fabric. The daemon has not changed its settings yet.
	Fresh bool
	// Kernel is the kernel's release, such as "6.1.0-18-amd64".
	Kernel     string
	Neighbours Neighbours
	Conntrack  Conntrack
	Capacity   Capacity
	PIDs       PIDs
	// Rooms has the overlay networks that the node knows, by name, except for the ingress network.
	Rooms map[string]ipam.Room
	// Member is set if the node is in a cluster.
	Member bool
	// Removed is the message about the cluster that has removed this node. It is empty if there is none, or if the node
	// has joined a cluster since.
	Removed string
	// ManagerErr is the reason why this node's manager has stopped for good. ManagerCure is the remedy.
	ManagerErr, ManagerCure string
	Features                []Feature
	// Forward and Forward6 are the values of IPv4 and IPv6 forwarding, "0" or "1". They are empty if the kernel does
	// not have the setting. NeedsIPv6 is set if a network has IPv6.
	Forward, Forward6 string
	NeedsIPv6         bool
	// FabricHasIPv6 is set if such a network is in use here. Only then does the daemon turn Forward6 on.
	FabricHasIPv6 bool
	// ForwardsByLink is set if the interfaces forward IPv4 by their own settings, whatever Forward is.
	ForwardsByLink bool
	// IdleTCP is the time for which conntrack keeps an idle TCP connection. 0 means unknown.
	IdleTCP time.Duration
	// HostLink is the host's interface to the fabric.
	HostLink string
	// Forwarding are the other firewalls' base chains for forwarded packets, Incoming those for packets to the host,
	// and Outgoing those for its own.
	Forwarding, Incoming, Outgoing []firewall.Chain
	// Arriving are their chains at the hook prerouting.
	Arriving []firewall.Chain
	// Translating and TranslatingOwn are their NAT chains at prerouting and at output.
	Translating, TranslatingOwn []firewall.Chain
	// Published are the ports that the host forwards to FabricAddrs, the fabric's addresses on HostLink.
	Published   []firewall.Published
	FabricAddrs []netip.Addr
	// Bridges are the subnets of the node's bridge networks.
	Bridges []Bridge
	// SourceRules are the host's rules that select packets from the fabric by their source address.
	SourceRules []firewall.SourceRule
	Detours     []Detour
	Shadows     []Shadow
	// DefaultLink is the interface of the default route.
	DefaultLink string
	// Egress is the result of sending packets on the way of a sandbox's, to a node that the host itself reaches.
	Egress Attempt
	// Gossip is the port of gossip, and CutOff has the names of the nodes that work although no gossip reaches them.
	Gossip Port
	CutOff []string
	// GossipTables is zero outside a cluster, and if the daemon does not run.
	GossipTables GossipTables
	// LinkOfAddr has the interface of each of the host's addresses.
	LinkOfAddr map[netip.Addr]string
	// GateErr says in a full sentence which ports the gate has closed, and why. Unrepeated are the rules of Incoming that
	// published ports cannot obey exactly.
	GateErr    error
	Unrepeated []firewall.Unrepeated
	// FirewallOff is set if the daemon does not change the host's firewall.
	FirewallOff bool
	// Ports are the ports on which other nodes reach this one.
	Ports      []firewall.Port
	VXLAN      Port
	Encryption Encryption
	// Balancer is the load balancer of this node, and BalancerWhy the reason for that choice. If the daemon does not
	// run, they describe the choice that it would make. Empty means unknown.
	Balancer, BalancerWhy string
	// VIPBalancer is the balancer of virtual addresses. Empty means Balancer.
	VIPBalancer string
	// Degraded has a message for each published port that this node cannot publish, with the program that uses the
	// port.
	Degraded []string
	// Failing are the parts of the desired state that this node fails to apply. Others has those of other nodes, by
	// node name.
	Failing []model.PartFailure
	Others  map[string][]model.PartFailure
	// Refused is the number of refused DNS queries by sandbox. The resolver refuses queries if a sandbox has too many
	// in progress.
	Refused  map[string]uint64
	Underlay Device
	// NoDefaultRoute is set if the host has no route to the internet, in either family.
	NoDefaultRoute bool
	// Clashes are the overlaps of the cluster's networks with routes of hosts. Networks is the number of compared
	// networks.
	Clashes  []ipam.Clash
	Networks int
	// BridgeNF are the enabled br_netfilter settings in the host's namespace, and FabricNF those in the fabric, which
	// has our bridges. HasFabric is false if there is no fabric yet.
	BridgeNF, FabricNF []string
	HasFabric          bool
	Disks              []Disk
	Limits             *Limits
	Containerd         *Containerd
	Devices            Devices
	Docker             *Docker
	Clock              Clock
	Cert               *Cert
	Managers           []Path
	Nodes              []Path
	Objects            Objects
	Floating           []Floating
	NameServers        NameServers
	// Skipped are the checks that were not possible, with the reasons.
	Skipped []Finding
}

// Feature is a required feature of the kernel.
type Feature struct {
	Name string
	Err  string // why it is missing; empty: it is not
	Cure string
	// Restriction describes the restriction without the feature if networks work nevertheless. It is empty if they do not.
	Restriction string
}

// Port is a port that the daemon needs.
type Port struct {
	Number uint16
	Ours   bool   // our own device uses it
	Holder string // another program that uses it, or empty
	Shared bool   // VXLAN devices of others use it with other VNIs
	Free   uint16 // a port that can be used instead
}

// Device is the device with the data path address.
type Device struct {
	Name string
	Addr netip.Addr
	MTU  int // octets
	// Err is the reason why there is no such device.
	Err string
}

// Clock is the state of the kernel's clock.
type Clock struct {
	Known, Synchronised bool
}

// Cert is the node's certificate.
type Cert struct {
	NotBefore, NotAfter         time.Time
	RootNotBefore, RootNotAfter time.Time
	Err                         string // why it cannot be read
}

// Path is the connection to another node.
type Path struct {
	Node model.NodeID // empty for a manager's API
	Name string
	Addr string
	// MACs are those of the hosts that answer for the node's address by ARP or NDP.
	MACs []model.MAC
	// Err is the reason why it does not work, or empty.
	Err string
	// Remark describes a peculiarity of a working connection.
	Remark string
	// Route is the MTU of the host's route, and Arrives the size of the largest packet that gets through, in octets.
	// Arrives is 0 if this was not tested or the node did not answer.
	Route, Arrives int
	// ReportedMTU is the largest packet that the other node can send and receive by its own report, in octets. It is 0 if
	// there is no report.
	ReportedMTU int
	// Out are the probes from this node to the other, and In those from the other node to this one. InErr is the reason
	// why a request for the latter has failed.
	Out, In []Probe
	InErr   string
	// Blocks are the rules of the other node that may drop the failed probes of Out.
	Blocks []firewall.Block
	// Detours are the routes and neighbour entries of this host that explain a failure.
	Detours []firewall.Block
	// Lost is the percentage of VXLAN probes without an answer, if some were answered.
	Lost int
}

// Examine runs all checks in order and returns their findings.
func Examine(f Facts) []Finding {
	var out []Finding
	for _, check := range []func(Facts) []Finding{
		daemon, removed, manager, kernelVersion, features, balancer, forwarding, idleConnections, neighbours,
		hostFirewall, exposedPorts, MissedRules, detours,
		nodePorts, vxlanPort, gossipPort, gossipCutOff, publishedPorts, ClosedPorts, redirectedPorts,
		failing, queries, underlay, conntrack, capacity, pids, subnets, bridgeNetfilter, disks, limits, containers, devices,
		dockerEngine, clock, certificate,
		rootCertificate, managers, gossipTables, encryption, nodes, pathMTU, losses,
		nameServers, floatingAddresses, ambiguousNames, sparedPorts, privatePorts,
		leftovers, waitingSlots,
	} {
		out = append(out, check(f)...)
	}
	for _, u := range f.Skipped {
		u.Verdict = Note
		out = append(out, u)
	}
	return out
}

// AnyWrong reports whether any finding has the verdict Wrong.
func AnyWrong(fs []Finding) bool {
	for _, f := range fs {
		if f.Verdict == Wrong {
			return true
		}
	}
	return false
}
