// Package trace traces the path of a packet from a sandbox of this node to a name, an address or a published port.
// Each step compares the expected state with the real one. The expected state comes from the node's assignments, the
// real one from a Prober. The trace ends at the first step that fails, with the reason. The package is pure, and
// package doctor/trace/kernel has the real Prober.
package trace

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"sync"

	"github.com/swarmnet/swarmnet/doctor/egress"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Verdict is the result of a step.
type Verdict string

const (
	OK     Verdict = "ok"
	Note   Verdict = "note"   // unexpected, but the trace continues
	Failed Verdict = "failed" // the trace ends here
)

// Step is a step of the trace.
type Step struct {
	// Step is "from", "tables", "name", "vip", "port", "private", "fast", "host", "firewall", "balance", "endpoint",
	// "node", "vtep", "policy" or "probe".
	Step    string
	Verdict Verdict
	Found   string
	Why     string // reason, unless the verdict is ok
}

// Input is the input of a trace.
type Input struct {
	// Stopped are the node's containers that do not run.
	Stopped []model.SandboxSpec
	// Set is the complete state of the node, including its own networks and sandboxes.
	Set  model.AssignmentSet
	View gossip.View
	// Paths are those of an outbound-only node to the others.
	Paths map[model.NodeID]model.PeerPath
	// Shared has the sandboxes that use another sandbox's network stack, and Host those that use the host's.
	Shared map[model.TaskID]model.TaskID
	Host   map[model.TaskID]bool
	// Elsewhere returns the managers' information about a name that is unknown here, or an empty string. It is nil if
	// no manager has asked.
	Elsewhere func(name string) string
	From      string // name, id, or prefix of an id; or the address of a client outside
	To        string // NAME, ADDRESS or nothing, with or without :PORT and /PROTOCOL
	// Machine is only read for a client outside. It may be nil.
	Machine Host
	// Private says where this node has opened the private ports.
	Private []ingress.PrivateRange
	// Offloaded counts the connections to a port's tasks on the node's fast path. It is nil if that is off.
	Offloaded func(ingress.Port) (int, error)
	// Device returns the interface by which a stack with sidecars and a tunnel reaches an address, or "" if it has no
	// route. ok is false for other stacks. It may be nil.
	Device func(stack model.TaskID, to netip.Addr) (name string, ok bool)
}

// Forwarding has the fabric's entries for a remote endpoint.
type Forwarding struct {
	MAC  model.MAC  // from the neighbour entry; zero: there is none
	VTEP netip.Addr // from the FDB entry; zero: there is none
}

// Prober reads the real state. Dial returns one of the errors below.
type Prober interface {
	// Resolve queries the sandbox's resolver. If a name is known but has no address, it returns neither an address
	// nor an error. If the name is unknown, it returns ErrNoName.
	Resolve(ctx context.Context, from model.TaskID, name string) ([]netip.Addr, error)
	// Forwarding returns the fabric's entries for an address. If there is no neighbour entry, it uses mac.
	Forwarding(vni model.VNI, encrypted bool, mac model.MAC, addr netip.Addr) (Forwarding, error)
	// Dial opens a TCP connection from inside the sandbox and closes it. It returns the time that this took, as text.
	Dial(ctx context.Context, from model.TaskID, to netip.AddrPort) (took string, err error)
}

type probeError string

func (e probeError) Error() string { return string(e) }

// Errors of a Prober.
const (
	ErrNoName  = probeError("no such name")
	ErrRefused = probeError("connection refused")
	ErrSilent  = probeError("no answer")
)

// Run traces the path and passes each step to emit as soon as it is complete. It returns the errors of emit.
func Run(ctx context.Context, in Input, p Prober, emit func(Step) error) error {
	t := &tracer{ctx: ctx, in: in, set: in.Set, probe: p, emit: emit}
	t.names = records.Compute(in.Set, in.View).WithStopped(in.Stopped)
	t.gateways = sync.OnceValue(func() egress.Gateways { return egress.GatewaysOf(in.Set) })
	t.run()
	return t.err
}

type tracer struct {
	ctx   context.Context
	in    Input
	set   model.AssignmentSet
	probe Prober
	names *records.Records
	emit  func(Step) error
	err   error

	gateways func() egress.Gateways

	from           model.Task // the sandbox at the beginning of the path
	client         netip.Addr // or the client outside
	stack          model.TaskID
	networks       []model.NetworkID // networks of the stack, in the resolver's order
	port           uint16            // 0: none given
	protocol       model.Protocol
	namesProtocol  bool   // the user has given it
	unreachableWhy string // why a node on the path may be gone
	crossesVXLAN   bool   // the last endpoint is on another node, behind VXLAN
}

// say emits a step and reports whether the trace continues.
func (t *tracer) say(step string, v Verdict, found, why string) bool {
	if t.err == nil {
		t.err = t.emit(Step{step, v, found, why})
	}
	return t.err == nil && v != Failed
}

func (t *tracer) ok(step, found string) bool        { return t.say(step, OK, found, "") }
func (t *tracer) note(step, found, why string) bool { return t.say(step, Note, found, why) }
func (t *tracer) fail(step, found, why string) bool { return t.say(step, Failed, found, why) }

// gossipTables notes if the following steps rest on the gossip tables, and not on the node's assignments.
func (t *tracer) gossipTables() bool {
	if t.set.TablesRevision == 0 {
		return true
	}
	found := fmt.Sprintf("this node follows gossip, at revision %d; its assignments have revision %d",
		t.set.TablesRevision, t.set.Revision)
	return t.note("tables", found, "it has not received the latest changes from a manager: run `swarmnet doctor` there")
}

func (t *tracer) run() {
	if !t.fromOutside() && !t.start() {
		return
	}
	if !t.gossipTables() {
		return
	}
	target, protocol, namesProtocol, err := cutProtocol(t.in.To)
	host, port, addrErr := parseTarget(target)
	err = cmp.Or(err, addrErr)
	if err != nil {
		t.fail("to", t.in.To, err.Error())
		return
	}
	t.port, t.protocol, t.namesProtocol = port, protocol, namesProtocol
	addr, err := netip.ParseAddr(host)
	switch {
	case t.client.IsValid() && (port == 0 || host != "" && err != nil):
		t.fail("to", t.in.To, "a client outside reaches only published ports: give :PORT, or a node's ADDRESS:PORT")
	case t.client.IsValid() && host != "" && !t.ofNode(addr.Unmap()): // workers know only the others' VTEPs
		t.fail("to", t.in.To, "a client outside reaches only published ports: give :PORT, "+
			"or run the trace on the node that has this address")
	case t.client.IsValid() && host != "" && addr.Unmap().Is6() != t.client.Is6():
		t.fail("to", t.in.To, fmt.Sprintf("the client has an %[1]s address: give :PORT, or a node's %[1]s address",
			familyOf(t.client)))
	case host == "":
		t.published(netip.Addr{})
	case err == nil && t.ofNode(addr.Unmap()):
		if t.egress(addr.Unmap()) {
			t.published(addr.Unmap())
		}
	case err == nil:
		t.address(addr.Unmap())
	default:
		t.name(host)
	}
}
