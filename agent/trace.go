package agent

import (
	"context"
	"net/netip"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/agent/sandbox/killswitch"
	"github.com/swarmnet/swarmnet/doctor/trace"
	tracekernel "github.com/swarmnet/swarmnet/doctor/trace/kernel"
	"github.com/swarmnet/swarmnet/ingress"
	ingresskernel "github.com/swarmnet/swarmnet/ingress/kernel"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// Trace traces the path of a packet from one of the node's sandboxes to a target, and passes each step to emit. On a
// manager, elsewhere returns the cluster's information about names that are unknown on this node's networks.
// On other nodes, elsewhere is nil.
func (a *Agent) Trace(ctx context.Context, from, to string, elsewhere func(name string) string, emit func(trace.Step) error) error {
	r, _ := a.currentAssignments()
	localState, _ := a.readLocalState()
	in := trace.Input{
		Private: a.PrivateRanges(),
		Set:     local.Merge(r.Set, localState), View: a.paths.View(r.Set), From: from, To: to, Elsewhere: elsewhere,
		Shared: map[model.TaskID]model.TaskID{}, Host: map[model.TaskID]bool{}, Paths: a.outbound.Paths(),
	}
	in.Machine = tracekernel.Host{Link: overlaykernel.HostLink, Ports: a.Published(), NoGate: a.cfg.FirewallOff}
	in.Stopped = stoppedContainers(a.cfg, in.Set)
	if a.cfg.Balancing.FastPath().On() {
		in.Offloaded = func(p ingress.Port) (int, error) { return ingresskernel.Offloaded(a.cfg.fabricFile(), p) }
	}
	// Device returns the interface by which a sandbox with a VPN reaches an address. It returns false for other
	// sandboxes.
	in.Device = func(id model.TaskID, to netip.Addr) (string, bool) {
		return killswitch.Device(a.parts.sandboxes.Path(string(id)), to)
	}
	for id, s := range localState.Stacks {
		switch s.Mode {
		case model.ModeShared:
			in.Shared[id] = s.Owner
		case model.ModeHost:
			in.Host[id] = true
		}
	}
	p := tracekernel.Prober{Fabric: a.cfg.fabricFile(), Stack: func(id model.TaskID) (string, error) {
		if in.Host[id] {
			return "", nil // the host's namespace
		}
		return a.parts.sandboxes.Path(string(id)), nil
	}}
	return trace.Run(ctx, in, a.parts.flows.Uncounted(p), emit)
}
