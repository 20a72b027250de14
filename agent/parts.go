package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/flowloop"
	"github.com/swarmnet/swarmnet/agent/kernelwatch"
	"github.com/swarmnet/swarmnet/agent/outloop"
	"github.com/swarmnet/swarmnet/agent/pathloop"
	"github.com/swarmnet/swarmnet/agent/runner"
	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/firewall"
	firewallkernel "github.com/swarmnet/swarmnet/ingress/firewall/kernel"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/changes"
	"github.com/swarmnet/swarmnet/overlay/dns"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/gossip/member"
	"github.com/swarmnet/swarmnet/overlay/gossip/tables"
)

// parts are the components that the agent controls. kernel.go creates those for the real kernel. Tests use fakes.
type parts struct {
	fabric              fabric
	balancer            balancer
	sandboxes           sandboxes
	gossip              gossiper
	resolver            resolver
	executor            executor.Executor
	watcher             kernelwatch.Source
	dirtyFlags          *dirtyFlags                 // whether fabric and balancer must read the kernel state first
	paths               pathProber                  // sends packets to other nodes and to clients
	removeRestoredRules func() error                // on a node that has nothing to run: see sweepHost; may be nil
	firewall            func(context.Context) error // adds our accept rule to the host's other firewalls; may be nil
	gate                *firewallkernel.Gate        // makes published ports obey those firewalls; nil without a real kernel

	flows                *flowloop.Loop              // nil without a real kernel
	pruneDeadConnections func(context.Context) error // see vanishedPeers; nil without a real kernel

	tunnelKeys *tunnelKeys    // nil outside a cluster
	tunnelErr  func() error   // why the WireGuard tunnel is not applied; nil without a real kernel
	outbound   outloop.Config // for the paths from and to outbound-only nodes
}

// dirtyFlags tell the next pass what it must read from the kernel again. Kernel events set them.
type dirtyFlags struct {
	fabric, mesh  *kernelwatch.DirtyFlag // everything in the fabric; the routes of published ports
	namedNetworks kernelwatch.Named      // only the networks that events have named
}

// newDirtyFlags returns flags that count as set while w receives no events.
func newDirtyFlags(w kernelwatch.Source) *dirtyFlags {
	return &dirtyFlags{fabric: kernelwatch.NewDirtyFlag(w.Hears), mesh: kernelwatch.NewDirtyFlag(w.Hears)}
}

// fabric applies networks to the kernel. The fabric is the network namespace with the node's bridges, VXLAN devices and
// load balancer.
type fabric interface {
	UnderlayMTU() (int, error)
	// ReportedRoutes returns the host's routes in the form that is reported to the managers.
	ReportedRoutes() ([]netip.Prefix, error)
	// Reconcile applies d. It returns the networks whose devices it has created or recreated.
	Reconcile(ctx context.Context, d overlay.Desired) (recreated []model.VNI, err error)
	// Looked returns the time when the networks were last read from the kernel. If the pass had no error, the kernel's
	// state was correct then.
	Looked() time.Time
	// Remove removes the fabric and everything in it from the host.
	Remove(ctx context.Context) error
}

// balancer applies published ports on the node and virtual addresses in sandboxes.
type balancer interface {
	runner.Balancer
	// Mesh applies the node's published ports.
	Mesh(ctx context.Context, m ingress.Mesh) error
	// Held returns the published ports that this node has bound, in no particular order.
	Held() []model.PortSpec
	// Published returns the ports that the host forwards to the fabric.
	Published() []firewall.Published
	// Spared returns the loopback addresses at which a published port is left to another program.
	Spared() []ingress.PortKey
	// PrivateRanges returns the host's addresses for the ports that are published only within an address range.
	PrivateRanges() []ingress.PrivateRange
	// Degraded returns the published ports that this node could not bind, with the reasons. They are ordered.
	Degraded() []model.DegradedPort
	// Remove removes the routing mesh from the host.
	Remove(ctx context.Context) error
	// Close releases the bound ports. The kernel's rules stay.
	Close() error
}

// sandboxes creates and deletes network namespaces.
type sandboxes interface {
	runner.Sandboxes
	List() ([]string, error)
	// PruneParents removes the VLAN devices that were created for macvlan networks, except for those in parents.
	PruneParents(ctx context.Context, parents []string) error
	// Leftovers returns the attachments that plugins have failed to remove.
	Leftovers() []driver.Leftover
	// PruneAttachments removes the attachments of plugins for sandboxes that are not kept.
	PruneAttachments(ctx context.Context, keep func(name string) bool)
}

// gossiper is this node's member of the gossip.
type gossiper interface {
	runner.Gossip
	pathloop.Gossip
	tables.Gossip
	// ChangeRows sets or deletes rows, the signed entries that this node spreads.
	ChangeRows([]gossip.Change)
	Run(ctx context.Context) error
	Configure(s member.Settings) error
	// SetComplaint publishes why this node has no session with a manager. Complaints returns the reasons of all nodes.
	SetComplaint(value []byte)
	Complaints() map[model.NodeID][]byte
	Ping(model.NodeID, netip.AddrPort) error
	Changed() <-chan struct{}
}

// resolver answers the DNS queries of sandboxes.
type resolver interface {
	runner.Resolver
	Run(ctx context.Context) error
	// Update computes the names from the current assignments and gossip.
	Update(to *changes.Step) *records.Records
	// ForgetNames makes the next Update compute all names.
	ForgetNames()
	// Refused returns how many queries of each attached task were refused because too many were in progress.
	Refused() map[model.TaskID]uint64
	Stats() dns.Stats
	// Probe sends queries to the name servers in a task's spec. If id is empty, it asks those of the host.
	Probe(ctx context.Context, id model.TaskID) doctor.NameServers
}
