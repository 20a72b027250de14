package agent

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/agent/floatloop"
	"github.com/swarmnet/swarmnet/agent/session"
	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/ingress/floating"
	floatingkernel "github.com/swarmnet/swarmnet/ingress/floating/kernel"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// handOverTimeout is the time in which other nodes must take over the floating addresses of a node that stops.
const handOverTimeout = 3 * time.Second

// routedHandOverTimeout replaces handOverTimeout for routed addresses, which a provider must move.
const routedHandOverTimeout = 10 * time.Second

// delayedStopPoll is the interval at which a task that waits for a floating address to move is planned again.
const delayedStopPoll = 100 * time.Millisecond

// floatingGossip is the part of the gossip that has the rows about floating addresses.
type floatingGossip interface {
	SetFloating(model.FloatingID, []byte)
	Floating() gossip.FloatingRows
}

// floatingIPs connects the agent to floatloop, which elects a holder for each floating address and adds those that this
// node wins to the host. A node outside a cluster has none.
type floatingIPs struct {
	*floatloop.Loop
	host   floatingkernel.Host
	gossip floatingGossip
	// Only planLoop uses the other fields.
	stops   floatloop.Stops                       // see delayStopsForFloating
	fitness map[model.FloatingID]floating.Fitness // see updateFloatingFitness
}

// newFloatingIPs returns nil if the node is in no cluster, or if its parts are the fakes of a test.
func (a *Agent) newFloatingIPs() *floatingIPs {
	floatGossip, hasGossip := a.parts.gossip.(floatingGossip)
	fabric, isKernel := a.parts.fabric.(kernelFabric)
	if !hasGossip || !isKernel {
		return nil
	}
	host := floatingkernel.Host{Clocks: fabric.clocks, Budget: &floating.Budget{}}
	f := &floatingIPs{host: host, gossip: floatGossip}
	f.Loop = floatloop.New(floatloop.Config{
		Host: f.host, File: a.cfg.floatingFile(), Resync: a.cfg.resync, Publish: floatGossip.SetFloating,
		Report: a.session.Floating, Drift: a.driftRecorder(model.PartFloating, ""), Logger: a.cfg.Logger,
		Ping: a.parts.gossip.Ping, Hook: a.cfg.FloatingHook, HasGrant: a.session.HasGrant,
	})
	return f
}

// updateElections passes the current inputs to the elections. Each plan calls it twice: at its start, and again when it
// has computed the node's fitness. A plan that ends early makes only the first call.
func (a *Agent) updateElections(r session.Reading) {
	if a.floatingIPs == nil {
		return
	}
	// Stored means that the assignments are from the disk.
	w := floatloop.World{Self: r.Set.Self, Addresses: r.Set.Cluster.Floating, Stored: !r.Live}
	if len(w.Addresses) > 0 { // without addresses there is no election that needs the rest
		mesh := a.meshLoop.Status() // of the published ports
		w.Nodes = r.Set.Nodes
		w.Liveness = a.parts.gossip.View().Nodes
		w.Rows = a.floatingIPs.gossip.Floating()
		w.Manager = r.Manager != "" // whether the node has a session
		w.Ready = mesh.Applied > 0 && mesh.Err == nil
		// Until the first pass over the published ports has ended, the node's fitness counts as unknown.
		meshTried := mesh.Applied > 0 || mesh.Err != nil
		if meshTried {
			w.Fitness = a.floatingIPs.fitness
		}
	}
	a.floatingIPs.Follow(w)
}

// delayStopsForFloating keeps a task running that should stop, while it has a host-mode port on a floating address that
// this node still holds. It returns the changed set, and the ports of such tasks.
func (a *Agent) delayStopsForFloating(set model.AssignmentSet) (model.AssignmentSet, map[ingress.PortKey]bool) {
	if a.floatingIPs == nil {
		return set, nil
	}
	if a.shutdown.begun.Load() { // HandOver does the waiting then
		return set, nil
	}
	status, _ := a.floatingIPs.Status()
	set, leavingPorts := a.floatingIPs.stops.Delay(time.Now(), set, status)
	if len(leavingPorts) > 0 { // plan again soon, to see whether the addresses have moved
		time.AfterFunc(delayedStopPoll, a.wakePlan)
	}
	return set, leavingPorts
}

// updateFloatingFitness computes how well the node can serve each address, and passes that to the elections.
// leavingPorts is the result of delayStopsForFloating.
func (a *Agent) updateFloatingFitness(r session.Reading, view gossip.View, m ingress.Mesh,
	leavingPorts map[ingress.PortKey]bool) {
	if a.floatingIPs == nil {
		return
	}
	a.floatingIPs.fitness = floatloop.Rate(r.Set, view, m, leavingPorts)
	a.updateElections(r)
}

// floatingStatus returns the state of each floating address, and the error of their last pass over the kernel.
func (a *Agent) floatingStatus() ([]floatloop.Status, error) {
	if a.floatingIPs == nil {
		return nil, nil
	}
	return a.floatingIPs.Status()
}

// HandOver offers the node's floating addresses to other nodes, and waits a short time until they are taken. The node
// takes none afterwards, so the agent must end soon.
func (a *Agent) HandOver(ctx context.Context) {
	if a.floatingIPs == nil {
		return
	}
	a.floatingIPs.Close() // offers the addresses; the elections go on
	// A single node has nobody to wait for.
	if len(a.Assigned().Nodes) == 1 {
		return
	}
	isHeld := func(s floatloop.Status) bool { return s.Held }
	isHeldAndRouted := func(s floatloop.Status) bool { return s.Held && s.Address.Spec.Routed }
	timeout := handOverTimeout
	addresses, _ := a.floatingStatus()
	if slices.ContainsFunc(addresses, isHeldAndRouted) {
		timeout = routedHandOverTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	poll(ctx, func() bool {
		addresses, _ := a.floatingStatus()
		return !slices.ContainsFunc(addresses, isHeld)
	})
}

// removeFloating removes the floating addresses from the host, with their rules and their file.
func removeFloating(ctx context.Context, cfg Config) error {
	return errors.Join(floatingkernel.Host{Clocks: &nft.Clocks{}}.Remove(ctx), os.RemoveAll(cfg.floatingFile()))
}

// collectFloating adds the metrics of each floating address.
func (a *Agent) collectFloating(s *metrics.Scrape) {
	all, _ := a.floatingStatus()
	for _, f := range all {
		s.AddBool(metrics.FloatingHeld, f.Held, f.Address.Spec.Name)
		s.Add(metrics.FloatingTakeovers, float64(f.Takeovers), f.Address.Spec.Name)
		s.Add(metrics.FloatingConflicts, float64(f.Conflicts), f.Address.Spec.Name)
	}
}
