package orchestrator

import (
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
)

// removeRejoined removes the old node of a host that has joined again. That is a worker which is not connected, and has
// the hostname and data path address (VTEP) of a newer, connected node. A hostname alone proves nothing, because hosts
// from one image often share it. Managers stay until a user demotes them, because that changes the quorum.
func (p *planner) removeRejoined() {
	type host struct {
		name string
		addr netip.Addr
		mac  model.MAC
	}
	// Two nodes are the same host if they have one of these keys in common:
	//   - The first has the real MAC. An outbound-only node matches only by that, because sites behind NAT reuse the
	//     same private addresses.
	//   - The second has HomeMAC, which is zero unless the node is outbound-only. So two ordinary nodes match even if
	//     their MACs differ.
	hostsOf := func(n *model.Node) []host {
		d := &n.Description
		return []host{{d.Hostname, d.VTEP, d.MAC}, {d.Hostname, d.VTEP, d.HomeMAC()}}
	}
	var absent []*model.Node
	for n := range p.view.Nodes() {
		// A node that is being promoted or demoted is no worker yet: its desired role, its role and Raft must all agree.
		worker := n.Spec.Role == model.RoleWorker && n.Role == model.RoleWorker && n.RaftID == 0
		if worker && n.Status.State != model.NodeReady && n.Description.VTEP.IsValid() {
			absent = append(absent, n)
		}
	}
	if len(absent) == 0 {
		return
	}
	joined := map[host]uint64{} // the revision in which the newest connected node of each host was created
	for n := range p.view.Nodes() {
		if n.Status.State == model.NodeReady {
			for _, h := range hostsOf(n) {
				joined[h] = max(joined[h], n.Meta.Created)
			}
		}
	}
	for _, n := range absent {
		if slices.ContainsFunc(hostsOf(n), func(h host) bool { return joined[h] > n.Meta.Created }) {
			p.draft.Do(state.RemoveNode{ID: n.ID})
		}
	}
}
