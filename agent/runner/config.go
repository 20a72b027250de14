// Package runner runs the tasks and sandboxes of a node. Each has a runner, a goroutine that compares its desired state
// with the observed one, applies the decisions of package task, and reports the result. A second goroutine keeps the
// network of its sandbox in the desired state. Start reading at runner.step and sandboxNetwork.apply.
//
// A workload is the process or container of a task, and a shim is the helper process that starts and monitors it. A
// standalone task is a container that belongs to the node and to no service. It keeps its id when it is started again,
// and each such start is a run.
package runner

import (
	"context"
	"log/slog"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
	"github.com/swarmnet/swarmnet/overlay/driver"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/policy"
)

// Config has the parts of a node that its runners use.
type Config struct {
	Executor  executor.Executor
	Images    Images
	Sandboxes Sandboxes
	Balancer  Balancer
	Resolver  Resolver
	Gossip    Gossip
	Node      Node
	// Count makes a sandbox count its connections. tracked is set if the sandbox uses conntrack anyway. It may be nil.
	Count func(ctx context.Context, s overlay.Sandbox, tracked bool)
	// WrongCache returns the callback that records a wrong cache of a sandbox, like Node.Drift. It may be nil.
	WrongCache func(part string, id model.TaskID) func([]string)
	// Restrict applies the egress policy of a sandbox, before anything else of it. It may be nil.
	Restrict func(ctx context.Context, s overlay.Sandbox) error
	// CheckData returns an error if a workload must not start, because its data has vanished. It may be nil.
	CheckData func(model.Task) error
	// ReportData reports the mounts of a task that has ended, before its status is. So the managers know its last writes
	// when they place the successor. It may be nil.
	ReportData func(model.Task)
	// Filler prepares the anonymous volumes of services. It may be nil.
	Filler Filler
	// Hears reports whether the kernel watcher is listening, so that changes in sandboxes arrive as events.
	Hears func() bool
	// Lease returns the start of a task's fencing lease as a time since the boot, or 0. If it is nil, there are no
	// leases.
	Lease func(model.TaskID) time.Duration
	// Shutdown reports whether the host shuts down, and whether its workloads drain already. It may be nil.
	Shutdown func() (begun, drains bool)
	// Observed is called with each observation of a service's task. The task's Status is the one that this node has
	// decided. It may be nil.
	Observed func(model.Task, executor.Status)
	// RuntimeWorked returns the start of the last test of the container runtime, or zero if that has failed. It may be
	// nil.
	RuntimeWorked func() time.Time
	// Host tests the node when a task fails or waits. It may be nil.
	Host Host
	// ClaimDir is a persistent directory. It records the starts of tasks that may start only once: see claimOneOff.
	ClaimDir string
	// Hostname is the name of the host.
	Hostname string
	// Durations counts the duration of each pass over a sandbox. It may be nil.
	Durations *metrics.Histogram
	// Resync is the interval at which a sandbox is checked.
	Resync time.Duration
	Logger *slog.Logger
}

// Node is the agent, as runners see it.
type Node interface {
	// Report passes the status of a task to the managers, or to the node's local state.
	Report(t desired.Task, st model.TaskStatus) error
	// Given stores the attributes that drivers have assigned to a sandbox's endpoints.
	Given(id model.TaskID, given map[model.NetworkID]driver.Given) error
	// Released is called when the interfaces of a sandbox are gone.
	Released(id model.TaskID) error
	// Removed is called when nothing is left of a task.
	Removed(ctx context.Context, id model.TaskID)
	// Applied returns the newest revision that this node has applied.
	Applied() uint64
	// Acknowledge is called when the result of Runners.Balanced may have changed.
	Acknowledge()
	// Drift returns the callback that records drift: changes that a pass over a sandbox had to make although the
	// desired state had been applied. part is the name of the sandbox in reports, from model.PartSandbox.
	Drift(part string, id model.TaskID) func([]string)
}

// Host finds the faults of the node.
type Host interface {
	// TestRuntime returns the reason why no container can start, or nil. The result is at most age old.
	TestRuntime(ctx context.Context, age time.Duration) error
	// TestDisks returns the reason why the node cannot write to its directories, or nil.
	TestDisks() error
}

// Sandboxes creates and deletes network namespaces.
type Sandboxes interface {
	// Ensure creates or corrects a sandbox. It returns the addresses that drivers with their own address management
	// have assigned, by network. A retry does not help if the error is a *driver.Refusal.
	Ensure(ctx context.Context, s overlay.Sandbox) (map[model.NetworkID]driver.Given, error)
	// Filter makes a sandbox accept only the clients of f, or all if f is nil.
	Filter(ctx context.Context, name string, f *policy.Filter) error
	Delete(ctx context.Context, name string) error
	Path(name string) string
	// There reports whether the sandbox's namespace exists under its name. Some of its settings cause no kernel event
	// when they change: intact is true if these are still right.
	There(name string) (there, intact bool)
	// Restore gives the namespace of a running sandbox its name again. s are the resolver's sockets in it.
	Restore(ctx context.Context, name string, s *executor.Sockets) error
	// Resolver opens the resolver's sockets in a sandbox.
	Resolver(name string) (*executor.Sockets, error)
}

// Balancer applies the virtual addresses in sandboxes.
type Balancer interface {
	VIPs(ctx context.Context, netnsPath string, v ingress.VIPs) error
	// Refuse makes a sandbox refuse new connections to addresses that are no longer in use.
	Refuse(ctx context.Context, netnsPath string, g ingress.Gone) error
	// Told reports whether the kernel sends events for changes to the objects that VIPs creates. If not, they must be
	// polled.
	Told() bool
}

// Resolver answers the DNS queries of sandboxes.
type Resolver interface {
	// Attach starts to serve a task. The resolver then owns the sockets.
	Attach(t desired.Task, sockets *executor.Sockets) error
	// Reconfigure updates an attached task whose networks, or the addresses of its service's names, have changed.
	Reconfigure(t desired.Task)
	Detach(id model.TaskID)
	// Files returns the contents of a task's /etc/resolv.conf and /etc/hosts.
	Files(t desired.Task) (resolvConf, hosts string)
}

// Gossip publishes the state of endpoints to the other nodes.
type Gossip interface {
	SetEndpoint(n model.NetworkID, ep model.EndpointID, state gossip.EndpointState)
	DeleteEndpoint(n model.NetworkID, ep model.EndpointID)
}
