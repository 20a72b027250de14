package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay"
)

// An adopted sandbox is a network namespace that another container engine, such as Docker, has created. The engine runs
// the container, and swarmnet provides its networks. A claim is the engine's request for one endpoint in it. This file
// has what the daemon needs to serve such engines.

// Namespaces returns the network namespaces under a run directory. It needs no running agent.
func Namespaces(runDir string) *sandbox.Sandboxes {
	cfg := Config{RunDir: runDir}
	return sandbox.New(sandbox.Config{NetnsDir: cfg.netnsDir(), FabricNS: cfg.fabricFile()})
}

// Rename asks the managers to replace the names of an existing endpoint and of its sandbox. If service is not empty,
// the sandbox joins that service, as with Attach.
func (a *Agent) Rename(ctx context.Context, id model.TaskID, name, hostname string, att model.NetworkAttachment,
	service string) (session.Attachment, error) {
	return a.session.Rename(ctx, id, name, hostname, att, service)
}

// WaitInterface blocks until the bridge of one of an adopted sandbox's networks exists. It returns the sandbox's
// desired interface on that network.
func (a *Agent) WaitInterface(ctx context.Context, id model.TaskID, n model.NetworkID) (overlay.Interface, error) {
	var out overlay.Interface
	err := a.awaitAdopted(ctx, id, func() bool {
		t, vnis := a.runners.Wanted(id), a.vnis.Load()
		i := slices.IndexFunc(t.Endpoints, func(ep model.PeerEndpoint) bool { return ep.Network == n })
		if i < 0 || !t.Ready || vnis == nil {
			return false
		}
		out = t.Sandbox.Interfaces[i] // a Ready task has an interface for each endpoint, in the same order
		return (*vnis)[out.VNI]       // vnis has the networks that exist on this node
	})
	return out, err
}

// WaitHeld blocks until the resolver's sockets are open in an adopted sandbox. Its workload is only a shim, a helper
// process that holds these sockets, so this is when the workload runs.
func (a *Agent) WaitHeld(ctx context.Context, id model.TaskID) error {
	return a.awaitAdopted(ctx, id, func() bool { return a.parts.executor.Status(id).Phase == executor.Running })
}

// awaitAdopted blocks until ok returns true. If the sandbox is removed or ctx ends, it returns the sandbox's last
// error.
func (a *Agent) awaitAdopted(ctx context.Context, id model.TaskID, ok func() bool) error {
	lastErr := errors.New("the container has not become ready: see the daemon's log")
	for ; !ok(); time.Sleep(2 * time.Millisecond) {
		sb := a.cfg.Local.Read().Sandboxes[id]
		if sb.Status.Err != "" {
			lastErr = errors.New(sb.Status.Err)
		}
		if !sb.Wanted || ctx.Err() != nil {
			return lastErr
		}
	}
	return nil
}

// markEngineBoundPorts marks the published ports that container engines bind themselves. The node only forwards those.
// stacks has the network stack of each sandbox. If any claim of a sandbox has PortsHeld, all its ports are marked.
func markEngineBoundPorts(m ingress.Mesh, stacks map[model.TaskID]desired.Stack) ingress.Mesh {
	boundByEngine := func(p ingress.Port) bool {
		a := stacks[p.Task].Adoption
		return a != nil && slices.ContainsFunc(a.Claims, func(c model.Claim) bool { return c.PortsHeld })
	}
	if !slices.ContainsFunc(m.Ports, boundByEngine) {
		return m
	}
	m.Ports = slices.Clone(m.Ports)
	for i, p := range m.Ports {
		m.Ports[i].BoundElsewhere = boundByEngine(p)
	}
	return m
}

// Filters reports whether a network policy makes a sandbox accept only some clients.
func (a *Agent) Filters(id model.TaskID) bool { return a.runners.Wanted(id).Filter != nil }
