package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Role is the role of a node. Every node runs an agent. A manager also replicates the cluster's state.
type Role uint8

const (
	RoleWorker Role = iota
	RoleManager
)

// Availability determines whether a node gets tasks.
type Availability uint8

const (
	AvailabilityActive Availability = iota
	AvailabilityPause               // keeps its tasks and gets no new ones
	AvailabilityDrain               // its tasks move to other nodes
)

// NodeState is the liveness of a node as seen by the managers.
type NodeState uint8

const (
	NodeUnknown      NodeState = iota // no session yet
	NodeReady                         // has a session with a manager
	NodeDisconnected                  // lost its session, within the grace period
	NodeDown                          // lost its session and the grace period is over: its tasks may be replaced
)

// Stopping is what a node has announced to stop.
type Stopping uint8

const (
	StopsNothing Stopping = iota
	StopsDaemon           // its tasks run on
	StopsHost             // its tasks must stop
)

// These are the times for which the managers wait for a node: see NodeStatus.Awaited.
const (
	DaemonStopWait = time.Minute     // after its daemon was stopped in order
	MassLossWait   = 3 * time.Minute // after most nodes were lost at once, and after a restore
)

// NodeSpec has the user's settings of a node.
type NodeSpec struct {
	Name         string // empty: the hostname
	Labels       map[string]string
	Role         Role
	Availability Availability
}

// NodeDescription is the description of a node that its agent sends when it opens a session.
type NodeDescription struct {
	Hostname   string
	Version    string
	OS, Arch   string
	Kernel     string
	VTEP       netip.Addr     // underlay address for VXLAN
	GossipAddr netip.AddrPort // listen address of the gossip
	APIAddr    string         // HOST:PORT of its mTLS listener
	// UnderlayMTU is the MTU of the device with VTEP, in octets. It is less if only smaller packets reach another node.
	UnderlayMTU  int
	Features     []string // kernel features that the probe found
	GossipPubKey []byte   // Ed25519; signs its gossip rows
	Balancer     string   // balancer and its scheduler, if it has one: "ipvs rr", "nft"
	BalancerWhy  string   // reason for that choice in a few words
	// LeastForPorts and LeastForVIPs are set if it can balance published ports and virtual addresses by least
	// connections.
	LeastForPorts bool `json:",omitzero"`
	LeastForVIPs  bool `json:",omitzero"`
	// Routes are the destinations of the host's routes, ordered by address. They do not include default routes and our
	// own. New networks get subnets that do not overlap them. Many routes close to each other are reported as one wider
	// prefix. See ipam.Routes.
	Routes []netip.Prefix
	// FeatureLevel is the highest feature level of the node's version.
	FeatureLevel uint32
	// Resources are the processors and the memory that tasks can reserve.
	Resources Resources
	// Controllers are the cgroup controllers with which the node can limit tasks. See Limits.Controllers.
	Controllers []string
	// Containerd is the version of containerd. If it is empty, none answers, and the node cannot run images.
	Containerd string
	// WireGuard is "kernel" or "wireguard-go". It and the key are empty if the node cannot encrypt.
	WireGuard       string
	WireGuardPubKey []byte
	// MAC is that of the device with VTEP. It tells the node from another host that uses its address.
	MAC MAC `json:",omitzero"`
	// DaemonMemory is the host's memory in bytes, or the limit of the daemon's cgroup if that is lower.
	DaemonMemory uint64 `json:",omitzero"`
	// OutboundOnly is set if the node accepts no connections from other nodes. Its addresses are only valid on its LAN.
	OutboundOnly bool `json:",omitzero"`
	// SeenFrom is the source of its session, if a router has translated that to an address which it does not advertise.
	SeenFrom netip.Addr `json:",omitzero"`
	// LocalAddr is the address of its interface, if it advertises another one because of 1:1 NAT.
	LocalAddr netip.Addr `json:",omitzero"`
	// CloudAddr is the private address of its uplink in a cloud. Only daemons of level 10 report it, and nothing uses it.
	// Stored descriptions have it.
	CloudAddr netip.Addr `json:",omitzero"`
	// RoundTrip is about the shortest round trip of its session with a manager, or 0 if that affects no timeout.
	RoundTrip time.Duration `json:",omitzero"`
	// DockerStore is set if the host had a Docker engine, or volumes of one, when its daemon started.
	DockerStore bool `json:",omitzero"`
	// CDIDevices are the sorted names of its devices in the Container Device Interface, at most MaxCDIDevices.
	CDIDevices []string `json:",omitempty"`
	// Links are the possible parents of macvlan networks. Parents has those that its config-only networks name.
	Links   []HostLink        `json:",omitempty"`
	Parents map[string]string `json:",omitempty"`
}

// MaxRoundTrip is the longest round trip that timeouts allow for.
const MaxRoundTrip = 3 * time.Second

// ExpectedRoundTrip returns the round trip that timeouts allow for the node's line. An outbound-only node gets at least
// a second, because an upload can fill the queue of its router faster than any measurement notices.
func (d NodeDescription) ExpectedRoundTrip() time.Duration {
	if d.OutboundOnly {
		return max(d.RoundTrip, time.Second)
	}
	return d.RoundTrip
}

// ConnectGrace returns the time that the node needs for a new connection and a few calls, beyond that on a LAN.
func (d NodeDescription) ConnectGrace() time.Duration { return 6 * d.ExpectedRoundTrip() }

// VXLANOverhead returns the octets that VXLAN adds to a packet: 50 over IPv4 and 70 over IPv6. These are the outer IP,
// UDP, VXLAN and inner Ethernet headers (RFC 7348 section 4.3).
func VXLANOverhead(vtep netip.Addr) int {
	if vtep.Is6() && !vtep.Is4In6() {
		return 70
	}
	return 50
}

// Room returns the size of the largest packet of an overlay network that the node can send and receive, in octets. It
// returns 0 if the node has not reported its MTU.
func (d NodeDescription) Room() int {
	if d.UnderlayMTU == 0 {
		return 0
	}
	return max(d.UnderlayMTU-VXLANOverhead(d.VTEP), 0)
}

// NodeStatus is the liveness of a node in the replicated state.
type NodeStatus struct {
	State   NodeState
	Message string
	Since   time.Time // of State
	// Manager is the manager with the node's session. If that manager is lost, so is the session.
	Manager NodeID
	// Awaited, if not zero, is the time before which a disconnected node is not marked as down. For a node that was down
	// in a restored backup, it ends the wait for its reports.
	Awaited time.Time `json:",omitzero"`
	// Stopping holds until the next start of the node's agent.
	Stopping Stopping `json:",omitzero"`
}

// Node is a host that runs the daemon.
type Node struct {
	ID          NodeID
	Meta        Meta
	Spec        NodeSpec
	Description NodeDescription
	Status      NodeStatus
	// Index is a number from 1 to 65535 that is unique in the cluster. It identifies the node in packet marks and
	// conntrack zones.
	Index uint16
	// Epoch counts the starts of the node's agent. Gossip rows of an older epoch are ignored.
	Epoch uint64
	// RaftID is the node's member id in the managers' raft group. It is 0 for a worker.
	RaftID uint64
	// Role is the current role, as in the node's certificate. Spec.Role is the desired one.
	Role Role
	// Ingress are the node's addresses on the ingress network with prefix length, at most one of each family.
	Ingress []netip.Prefix
	// CertSerial is the serial number of the valid certificate, in hex.
	CertSerial string
	// RootStage is the CA.Stage that the node has stored.
	RootStage uint32
	// Applied is the last revision that the node has fully applied: names, virtual addresses and published ports. It is
	// only updated while something waits for it, and starts at 0 in each Epoch.
	Applied uint64
	// Degraded are the published ports that the node cannot publish, ordered, from its agent's last report.
	Degraded []DegradedPort
	// Failures are the parts of the desired state that the node fails to apply, and its Conditions, from its agent's
	// last report.
	Failures []PartFailure
	// SpecUpdated is the revision in which Spec was last changed. It is 0 below feature level 2.
	SpecUpdated uint64
	// VolumesPending is set while the managers wait for the list of the node's volumes.
	VolumesPending bool `json:",omitzero"`
	// Original is set while the node is suspected to be a clone. It is the machine that had the identity before.
	Original *Machine `json:",omitempty"`
	// Paths are from the agent's last report: all of an outbound-only node, or a manager's to absent nodes that answer.
	Paths []PeerPath `json:",omitempty"`
	// SwitchReport is from the agent's last report. It is zero unless the encryption of a network is about to change.
	SwitchReport SwitchReport `json:",omitzero"`
}

// SwitchReport has the results of a node's tests of the ways to the other nodes, except those that are down.
type SwitchReport struct {
	// Revision is the ClusterView.SwitchRevision that caused the tests.
	Revision uint64
	// NoTunnel are the nodes that do not answer through the tunnel, and OnlyTunnel those that only answer there. Both
	// have sorted names.
	NoTunnel, OnlyTunnel []string `json:",omitempty"`
}

// Bounded returns the report with only the first names of each list, so that its size does not depend on the cluster's.
func (r SwitchReport) Bounded() SwitchReport {
	const most = 8
	r.NoTunnel, r.OnlyTunnel = r.NoTunnel[:min(len(r.NoTunnel), most)], r.OnlyTunnel[:min(len(r.OnlyTunnel), most)]
	return r
}

// Equal reports whether two reports are equal.
func (r SwitchReport) Equal(s SwitchReport) bool {
	return r.Revision == s.Revision && slices.Equal(r.NoTunnel, s.NoTunnel) && slices.Equal(r.OnlyTunnel, s.OnlyTunnel)
}

// Machine tells a host from its clones.
type Machine struct {
	Hostname string
	Addr     netip.Addr
}

// Machine returns the machine that has described itself.
func (d NodeDescription) Machine() Machine { return Machine{d.Hostname, d.VTEP} }

// Resembles reports whether both may be the same host. Hosts are renamed and renumbered, but seldom both at once.
func (m Machine) Resembles(o Machine) bool {
	return m.Hostname == o.Hostname || m.Addr == o.Addr || !m.Addr.IsValid() || !o.Addr.IsValid()
}

func (m Machine) String() string { return m.Hostname + " at " + m.Addr.String() }

// PartFailure is the reason why a node fails to apply a part of its desired state. The node keeps trying.
type PartFailure struct {
	Part string // see Difference
	Why  string // limited in length
}

func (f PartFailure) String() string { return f.Part + ": " + f.Why }

// DegradedPort is a published port that a node cannot publish because another program uses it.
type DegradedPort struct {
	Protocol  Protocol
	Published uint16
	HostIP    netip.Addr // zero: every address of the node
	Why       string     // the program that uses it, in one line
}

// Is reports whether the degraded port is q.
func (p DegradedPort) Is(q PortSpec) bool {
	if p.Published != q.Published || p.Protocol != q.Protocol {
		return false
	}
	if q.IsPrivate() {
		return q.HostRange().Contains(p.HostIP)
	}
	return !q.Floats() || p.HostIP == q.HostIP
}

// Compare orders ports.
func (p DegradedPort) Compare(q DegradedPort) int {
	return cmp.Or(cmp.Compare(p.Protocol, q.Protocol), cmp.Compare(p.Published, q.Published), p.HostIP.Compare(q.HostIP), cmp.Compare(p.Why, q.Why))
}

// Name returns the node's name in tables: the configured name, else the hostname, else the short id.
func (n Node) Name() string {
	switch {
	case n.Spec.Name != "":
		return n.Spec.Name
	case n.Description.Hostname != "":
		return n.Description.Hostname
	}
	return ShortID(n.ID)
}

// IngressAddr returns the node's IPv6 or IPv4 address on the ingress network, or the zero Addr.
func (n Node) IngressAddr(is6 bool) netip.Addr { return Endpoint{Addrs: n.Ingress}.Addr(is6) }

// IngressMAC returns the MAC address of the node's interface on the ingress network.
func (n Node) IngressMAC() MAC {
	if len(n.Ingress) == 0 {
		return MAC{}
	}
	return MACFor(n.Ingress[0].Addr())
}

func (n Node) String() string {
	return fmt.Sprintf("node %s role=%s availability=%s state=%s", n.Name(), n.Spec.Role, n.Spec.Availability, n.Status.State)
}

// These are the parts of a PartFailure that report a fault of the host. See PartFailure.IsCondition.
const (
	// PartDisk reports little space or few inodes for the node's state, its images or its run directory.
	PartDisk = "disk"
	// PartRuntime reports that containerd or runc does not work.
	PartRuntime = "runtime"
	// PartStarts reports that the start of a task has hung.
	PartStarts = "starts"
)

// OfHost reports whether the failure is a fault of the host, and not of the node's network.
func (f PartFailure) OfHost() bool {
	return f.Part == PartDisk || f.Part == PartRuntime || f.Part == PartStarts
}

// IsCondition reports whether the failure makes its node the last choice for new tasks.
func (f PartFailure) IsCondition() bool {
	return f.OfHost() || f.Part == PartDataPath || f.Part == PartTunnelPath
}

// Conditions returns the reasons why a ready node is the last choice for new tasks.
func (n Node) Conditions() []PartFailure {
	if n.Status.State != NodeReady {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(n.Failures), func(f PartFailure) bool { return !f.IsCondition() })
}

// PathKind is the way in which an outbound-only node reaches another node.
type PathKind string

const (
	PathDirect      PathKind = "direct"
	PathLAN         PathKind = "LAN"
	PathRelayed     PathKind = "relayed"
	PathUnreachable PathKind = "unreachable"
)

// PeerPath is the path from a node to another one. See Node.Paths.
type PeerPath struct {
	Node string // name
	Kind PathKind
	Via  string // name of the manager that relays
}

func (p PeerPath) String() string {
	if p.Kind == PathRelayed {
		return p.Node + " via " + p.Via
	}
	return p.Node + " " + string(p.Kind)
}

// HomeMAC tells outbound-only nodes with the same private address apart. It is zero for other nodes.
func (d NodeDescription) HomeMAC() MAC {
	if !d.OutboundOnly {
		return MAC{}
	}
	return d.MAC
}

// These are the parts of a PartFailure that report nodes which the data path does not reach.
const (
	// PartDataPath reports that the way of the routing mesh does not reach most other nodes.
	PartDataPath = "data path"
	// PartTunnelPath reports the same of the tunnel, if only some networks use it.
	PartTunnelPath = "encrypted data path"
	// PartSomePaths reports that only a few nodes are not reached. The fault is more likely theirs.
	PartSomePaths = "paths to some nodes"
)

// OfPaths reports whether the failure is one of the ways between nodes, and not of an object in the node's kernel.
func (f PartFailure) OfPaths() bool {
	return f.Part == PartDataPath || f.Part == PartTunnelPath || f.Part == PartSomePaths
}
