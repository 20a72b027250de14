package agent

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/ingress/tcpreset"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/changes"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// A task on a dead node cannot close its connections. When the managers give it up, the other nodes reset them with
// nudges. A nudge is a SYN-ACK in the peer's name: the client answers with an ACK, and gets a reset if the peer is
// gone. See package tcpreset/kernel.

const (
	// absenceWindow is the time after a node's absence in which a task that ends there counts as lost.
	absenceWindow = 2 * time.Minute
	// The pause between nudges starts at firstNudgePause, and doubles as long as it stays within lastNudgePause. An
	// early nudge may have no effect, because the balancers must forget the task first. And if the task's slot keeps
	// its address, no reset comes from there until the next task has that address.
	firstNudgePause, lastNudgePause = 600 * time.Millisecond, 40 * time.Second
)

// lostTaskFinder finds lost tasks: those that have ended on a node that was recently absent, so that their clients may
// not have noticed. The zero value is ready to use, by one goroutine.
type lostTaskFinder struct {
	last       *changes.Step              // the assignments and the gossip at the last update
	lastAbsent map[model.NodeID]time.Time // when each was last not ready, restarted or unreachable
}

// update takes the next assignments and gossip. tasks has the addresses of the tasks that were lost since the last
// call. peers has the same addresses, and also the virtual IPs of their services.
func (h *lostTaskFinder) update(next *changes.Step, now time.Time) (tasks, peers map[netip.Addr]bool) {
	last := h.last
	h.last = next
	if last == nil {
		h.lastAbsent = map[model.NodeID]time.Time{}
		return nil, nil
	}
	maps.DeleteFunc(h.lastAbsent, func(_ model.NodeID, at time.Time) bool { return now.Sub(at) > absenceWindow })
	for id, n := range last.Set.Nodes {
		away := n.Status.State != model.NodeReady || next.Set.Nodes[id].Status.State != model.NodeReady
		if id != next.Set.Self && (away || n.Epoch != next.Set.Nodes[id].Epoch) { // a new epoch is a restart
			h.lastAbsent[id] = now
		}
	}
	for way := range last.View.Unreached { // the data paths on which this node's probes are lost
		h.lastAbsent[way.Node] = now
	}
	if len(h.lastAbsent) == 0 {
		return nil, nil
	}
	// If little has changed, examine only that part of the old assignments. It includes the services of its endpoints.
	before := last.Set
	if change, ok := next.Since(last); ok {
		before = change.Was.Set
	}
	tasks, peers = map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for id, ep := range before.Endpoints {
		current, listed := next.Set.Endpoints[id]
		_, wasAbsent := h.lastAbsent[ep.Node]
		justEnded := !ep.State.Terminal() && (!listed || current.State.Terminal())
		if !wasAbsent || !justEnded {
			continue
		}
		for _, p := range ep.Addrs {
			tasks[p.Addr()], peers[p.Addr()] = true, true
		}
		for _, v := range before.Services[ep.Service].VIPs {
			peers[v.Addr] = true
		}
	}
	return tasks, peers
}

// resetLostConnections resets the connections to lost tasks, in the background. It lists the connections of published
// ports at once, so it must be called before the mesh forgets them.
func (a *Agent) resetLostConnections(ctx context.Context, wg *sync.WaitGroup, next *changes.Step) {
	tasks, peers := a.planning.lostTasks.update(next, time.Now())
	if len(tasks) == 0 {
		return
	}
	nudgeAll := a.parts.paths.Nudger(tasks, peers)
	wg.Go(func() {
		for pause := firstNudgePause; pause <= lastNudgePause; pause *= 2 {
			if !wake.Sleep(ctx, pause) {
				return
			}
			names, err := a.parts.sandboxes.List()
			var namespaces []string
			for _, name := range names {
				namespaces = append(namespaces, a.parts.sandboxes.Path(name))
			}
			if err = errors.Join(err, nudgeAll(namespaces)); err != nil { // a sandbox may just have gone
				a.cfg.Logger.Debug("some connections to ended tasks are not reset", "err", err)
			}
		}
	})
}

// Nudger returns a function that nudges two kinds of connections: those that published ports forward to an address in
// tasks, and those from the given sandboxes to an address in peers. It lists the former now, and the latter when
// that function is called.
func (k kernelPaths) Nudger(tasks, peers map[netip.Addr]bool) func(sandboxes []string) error {
	flows, readErr := tcpreset.Forwarded(k.Fabric, tasks)
	up := overlaykernel.DefaultUplink()
	uplink := []netip.Addr{up.Fabric4.Addr(), up.Fabric6.Addr()}
	return func(sandboxes []string) error {
		err := errors.Join(readErr, tcpreset.Clients(k.Fabric, uplink, flows))
		for _, path := range sandboxes {
			err = errors.Join(err, tcpreset.Sockets(path, peers))
		}
		return err
	}
}

// NudgeEntering nudges the clients of all connections that enter through this host's published ports. It returns their
// number.
func (k kernelPaths) NudgeEntering() (int, error) {
	up := overlaykernel.DefaultUplink()
	return tcpreset.Entering(k.Fabric, []netip.Addr{up.Fabric4.Addr(), up.Fabric6.Addr()})
}
