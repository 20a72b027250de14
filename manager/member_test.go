package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/raftnode"
	"github.com/swarmnet/swarmnet/manager/raftnode/vfs"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// This file has the daemon's part of a node's membership for hosts: see cmd/internal/daemon/role.go.

// newNode returns the identity and the node object of a host that is in no cluster.
func (h *hosts) newNode(c model.Cluster, one *host) (*ca.Identity, model.Node) {
	id, node, err := ca.FirstManager(c, one.String(), model.AvailabilityActive, time.Now())
	if err != nil {
		h.t.Fatal(err)
	}
	return id, node
}

// enrol adds a host to the cluster as a worker. It does nothing if the answer is lost.
func (h *hosts) enrol(via, one *host) {
	cluster, ok := via.manager.View().Cluster()
	if !ok || one.asking {
		return
	}
	id, node := h.newNode(cluster, one)
	node.Spec.Role, node.Role = model.RoleWorker, model.RoleWorker
	one.asking = true
	c := h.call(via, operation{}, func(ctx context.Context, c *call) error {
		results, err := gate{c.manager}.Propose(ctx, "join", state.CreateNode{Node: node})
		if err != nil {
			return err
		}
		return controlapi.Rejection(results[0])
	})
	c.after(func() {
		one.asking = false
		if c.err == nil && !c.lost && one.up {
			h.note("%s joins the cluster", one)
			one.identity, one.epoch = id, 0
		}
	})
}

// setRole promotes or demotes a node.
func (h *hosts) setRole(via *host, node model.NodeID, role model.Role) {
	spec := wire.NodeSpecToProto(model.NodeSpec{Role: role, Availability: model.AvailabilityActive})
	control := via.control
	c := h.call(via, operation{}, func(ctx context.Context, _ *call) error {
		_, err := control.UpdateNode(ctx, &pb.UpdateNodeRequest{Ref: string(node), Spec: spec})
		return err
	})
	h.roleRequests++
	c.after(func() {
		h.roleRequests--
		h.note("%s is to be a %s: %v", h.name(node), role, c.err)
	})
}

func (h *hosts) removeNode(via *host, node model.NodeID) {
	control := via.control
	c := h.call(via, operation{}, func(ctx context.Context, _ *call) error {
		_, err := control.RemoveNode(ctx, &pb.RemoveNodeRequest{Ref: string(node), Force: true})
		return err
	})
	c.after(func() { h.note("%s is removed: %v", h.name(node), c.err) })
}

// name returns the host of a node.
func (h *hosts) name(node model.NodeID) string {
	for _, one := range h.list {
		if one.identity != nil && one.identity.NodeID() == node {
			return one.String()
		}
	}
	return "a lost host"
}

// leader returns a manager that leads the cluster and hears the host, or nil.
func (h *hosts) leader(one *host) *host {
	for _, l := range h.list {
		if l.manager != nil && !l.paused && l.manager.Raft().IsLeader && l.manager.epoch() == h.epoch && !h.cut(one, l) && !h.cut(l, one) {
			return l
		}
	}
	return nil
}

// work does a part of what a host's daemon and its manager do beside raft.
func (h *hosts) work(one *host) {
	if !one.up || one.paused {
		return
	}
	if one.manager != nil && !h.changing && one.manager.Raft().IsLeader {
		h.lead(one)
	}
	if one.identity == nil || one.asking {
		return
	}
	if one.promote && one.manager == nil {
		h.join(one)
		return
	}
	via := h.list[h.rand.IntN(len(h.list))]
	if via.manager != nil && !via.paused && !h.cut(one, via) && !h.cut(via, one) && via.manager.epoch() >= one.epoch {
		h.hear(one, via)
	}
}

// lead does one round of watchMembers and tellFormer.
func (h *hosts) lead(one *host) {
	m := one.manager
	view, st := m.View(), m.Raft()
	for _, f := range m.former {
		h.announce(one, f)
	}
	lost := func(id model.NodeID, manager bool) bool {
		at := slices.IndexFunc(h.list, func(o *host) bool { return o.identity != nil && o.identity.NodeID() == id })
		return at < 0 || !h.list[at].up || manager && h.list[at].manager == nil || h.cut(one, h.list[at]) || h.cut(h.list[at], one)
	}
	var cmds []state.Command
	for n := range view.Nodes() {
		if n.Status.State == model.NodeReady && (lost(n.ID, false) || lost(n.Status.Manager, true)) {
			cmds = append(cmds, state.CloseSession{Node: n.ID, Epoch: n.Epoch, Manager: n.Status.Manager})
		}
	}
	m.findMoved(view, st)
	leaves, ok := memberToRemove(view, st)
	h.changing = true
	h.call(one, operation{}, func(ctx context.Context, c *call) error {
		if len(cmds) > 0 {
			_, _ = m.Propose(ctx, "leader", cmds...) // it is repeated
		}
		if ok {
			m.removeMember(ctx, leaves)
		}
		m.recordRemoved(ctx)
		return nil
	}).after(func() { h.changing = false })
}

// announce tells a former manager of the new group, like Manager.announceTo.
func (h *hosts) announce(one *host, f formerManager) {
	c, _ := one.manager.View().Cluster()
	n, ok := one.manager.View().Node(f.Node)
	at := slices.IndexFunc(h.list, func(o *host) bool { return o.addr == f.Addr })
	if !ok || n.RaftID != 0 || at < 0 || h.list[at].manager == nil || h.list[at].paused ||
		h.cut(one, h.list[at]) || h.list[at].manager.epoch() >= c.Epoch {
		return
	}
	signature, err := ca.SignEpoch(c)
	if err == nil {
		_, err = successionServer{m: h.list[at].manager}.Announce(context.Background(), &pb.Successor{Epoch: c.Epoch, Signature: signature})
	}
	if err != nil && err != errStarting { // after that answer, it is repeated
		h.t.Errorf("%s refuses to give up: %v", h.list[at], err)
	}
}

// hear has a host's agent open a session, and the daemon adopt the role that its node has.
func (h *hosts) hear(one, via *host) {
	m, id := via.manager, one.identity.NodeID()
	var cluster model.Cluster
	var node model.Node
	var there bool
	one.asking = true
	c := h.call(via, operation{}, func(ctx context.Context, _ *call) error {
		if err := (gate{m}).Linearize(ctx); err != nil {
			return err
		}
		if cluster, there = m.View().Cluster(); !there {
			return errStarting
		}
		node, there = m.View().Node(id)
		if !there || node.Status.State == model.NodeReady && one.greeted {
			return nil
		}
		_, err := gate{m}.Propose(ctx, "session", state.OpenSession{Node: id, Manager: m.cfg.Identity.NodeID(), NewEpoch: true, Description: model.NodeDescription{
			Hostname: one.String(), APIAddr: one.addr, FeatureLevel: m.cfg.MaxLevel,
		}})
		return err
	})
	c.after(func() {
		one.asking = false
		if c.err != nil || c.lost || !one.up || one.identity == nil || one.identity.NodeID() != id || cluster.Epoch < one.epoch {
			return
		}
		one.epoch, one.greeted = cluster.Epoch, true
		one.promote = there && node.Spec.Role == model.RoleManager
		switch {
		case !there:
			h.note("%s hears that it was removed", one)
			h.forget(one)
			one.identity = nil
		case !one.promote && node.RaftID == 0 && one.manager != nil:
			h.note("%s hears that it is a worker", one)
			h.forget(one)
		}
	})
}

// forget ends the manager of a host and deletes its data.
func (h *hosts) forget(one *host) {
	h.stop(one)
	one.disk = vfs.NewMem()
}

// join has a promoted node ask the leader for a place in the group, and starts its manager.
func (h *hosts) join(one *host) {
	leader := h.leader(one)
	if h.changing || leader == nil {
		return
	}
	id := one.identity
	peer := ca.Peer{Subject: ca.Subject{Cluster: id.ClusterID(), Node: id.NodeID(), Kind: ca.KindManager}}
	var resp *pb.JoinGroupResponse
	one.asking, h.changing = true, true
	c := h.call(leader, operation{}, func(ctx context.Context, c *call) (err error) {
		resp, err = membershipServer{m: c.manager}.Join(rpcauth.WithPeer(ctx, peer), &pb.JoinGroupRequest{NodeId: string(id.NodeID()), Addr: one.addr})
		return err
	})
	c.after(func() {
		one.asking, h.changing = false, false
		if status.Code(c.err) == codes.PermissionDenied {
			one.promote = false
		}
		if c.err != nil || c.lost || !one.up || one.identity != id {
			return
		}
		m := h.newManager(one, nil)
		opts, err := m.saveJoined(resp)
		if err != nil { // the power fails
			one.failed, one.up = true, false
			return
		}
		h.note("%s is member %d of the group", one, opts.ID)
		h.open(one, m, opts)
	})
}

// endManagers ends the managers that have heard of their removal or of a newer group.
func (h *hosts) endManagers() {
	for _, one := range h.list {
		if one.manager == nil || one.paused {
			continue
		}
		select {
		case one.epoch = <-one.manager.successor:
			h.note("%s gives up to a newer group", one)
			h.forget(one)
			one.promote = false
			continue
		default:
		}
		if !one.manager.Raft().Removed {
			continue
		}
		one.removed++
		if one.removed == 3 { // like tickLoop
			h.note("%s was removed from the group", one)
			h.forget(one)
			one.promote = false
		}
	}
}

// wrongMember describes a host that does not have its node's part in the cluster yet. It returns "" if there is none.
func (h *hosts) wrongMember() string {
	leader := h.leader(h.list[0])
	if leader == nil {
		return "nobody leads"
	}
	view, group := leader.manager.View(), leader.manager.Raft()
	voters := 0
	for _, one := range h.list {
		if one.identity == nil {
			continue
		}
		n, ok := view.Node(one.identity.NodeID())
		switch {
		case !ok:
			return fmt.Sprintf("%s was removed and does not know", one)
		case n.Spec.Role != model.RoleManager && (one.manager != nil || n.RaftID != 0):
			return fmt.Sprintf("%s is a worker and runs a manager, or is member %d", one, n.RaftID)
		case n.Status.State != model.NodeReady:
			return fmt.Sprintf("%s is %s", one, n.Status.State)
		}
		if n.Spec.Role != model.RoleManager {
			continue
		}
		if one.manager == nil {
			return fmt.Sprintf("%s runs no manager", one)
		}
		st := one.manager.Raft()
		if st.Leader != group.ID || one.manager.epoch() != h.epoch {
			return fmt.Sprintf("%s follows %d in epoch %d, not %d in epoch %d", one, st.Leader, one.manager.epoch(), group.ID, h.epoch)
		}
		for _, p := range group.Members {
			if p.ID == st.ID && p.NodeID == string(n.ID) && p.Voter {
				voters++
			}
		}
	}
	if voters != len(group.Members) {
		return fmt.Sprintf("%d managers vote, and the group is %+v", voters, group.Members)
	}
	return ""
}

func (h *hosts) formed() bool { return h.wrongMember() == "" }

func (h *hosts) describe() string {
	out := []string{h.wrongMember()}
	for _, one := range h.list {
		line := fmt.Sprintf("%s: up %t, paused %t, asking %t, to be a manager %t", one, one.up, one.paused, one.asking, one.promote)
		if one.manager != nil {
			line += fmt.Sprintf(", %+v", one.manager.Raft())
		}
		out = append(out, line)
	}
	return strings.Join(out, "\n")
}

// change changes who is in the cluster, as a user does.
func (h *history) change(one *host) {
	via := h.list[h.rand.IntN(len(h.list))]
	if via.manager == nil || via.paused || via.manager.epoch() != h.epoch || len(h.calls) > 2*clients {
		return
	}
	if h.demoteLost() {
		return // nobody else may leave meanwhile, because the others need each other
	}
	if one.identity == nil {
		if one.up {
			h.enrol(via, one)
		}
		return
	}
	switch id := one.identity.NodeID(); h.rand.IntN(8) {
	case 0, 1, 2:
		h.setRole(via, id, model.RoleManager)
	case 3, 4:
		if h.lost == 0 {
			h.setRole(via, id, model.RoleWorker)
		}
	case 5:
		h.removeNode(via, id)
	case 6:
		h.note("%s gets a new address", one)
		h.kill(one)
		one.addr = fmt.Sprintf("m%d:%d", one.id, len(h.trace))
		h.boot(one, nil)
	case 7:
		h.loseData(one)
	}
}

// demoteLost demotes the member that has lost its data. It reports whether that is still in the group.
func (h *history) demoteLost() bool {
	leader := h.leader(h.list[0])
	if h.lost == 0 || leader == nil {
		return h.lost != 0
	}
	members := leader.manager.Raft().Members
	at := slices.IndexFunc(members, func(p raftnode.Member) bool { return p.ID == h.lost })
	if at < 0 {
		h.lost = 0
		return false
	}
	if n, ok := leader.manager.View().Node(model.NodeID(members[at].NodeID)); ok && n.Spec.Role == model.RoleManager && len(h.calls) < clients {
		h.setRole(leader, n.ID, model.RoleWorker)
	}
	return true
}

// loseData takes the data of a manager, and perhaps its identity. The others must have a quorum without it.
func (h *history) loseData(one *host) {
	if one.manager == nil || h.lost != 0 || h.changing || h.roleRequests > 0 || !h.formed() || len(one.manager.Raft().Members) < 3 {
		return
	}
	h.lost = one.manager.Raft().ID
	h.powerOff(one)
	one.disk, one.failed = vfs.NewMem(), false
	if h.rand.IntN(2) == 0 {
		one.identity, one.promote, one.epoch = nil, false, 0
	}
	h.note("%s has lost its data", one)
}

// loseOthers makes a new group of one manager, while the others are down. They return later with their old data.
func (h *history) loseOthers() {
	h.quiet()
	managers := h.managers()
	left := managers[h.rand.IntN(len(managers))]
	for _, one := range managers {
		h.kill(one)
	}
	h.note("%s goes on alone", left)
	out, err := ForceNewCluster(Recovery{FS: left.disk, DataDir: managerDir, Addr: left.addr, Now: time.Now(), SegmentSize: 16 << 10}, left.identity)
	if err != nil {
		h.t.Fatal(err)
	}
	h.goOn(left, out)
}

// loseAll loses all managers, and restores a copy of the state on a fresh host.
func (h *history) loseAll() {
	h.quiet()
	copied := h.leader(h.list[0]).manager.View()
	managers := h.managers()
	for _, one := range managers {
		h.kill(one)
		one.disk, one.identity, one.promote, one.epoch = vfs.NewMem(), nil, false, 0
	}
	first := managers[0]
	h.note("%s gets the backup", first)
	cluster, _ := copied.Cluster()
	id, node := h.newNode(cluster, first)
	out, err := Restore(Recovery{FS: first.disk, DataDir: managerDir, Addr: first.addr, Now: time.Now(), SegmentSize: 16 << 10}, copied, node)
	if err != nil {
		h.t.Fatal(err)
	}
	first.identity = id
	h.goOn(first, out)
}

func (h *history) goOn(one *host, out Recovered) {
	h.epoch, h.lost = out.Cluster.Epoch, 0
	h.boot(one, nil)
	h.settle(func() bool { return one.manager.Raft().IsLeader })
}

func (h *history) managers() (out []*host) {
	for _, one := range h.list {
		if one.manager != nil {
			out = append(out, one)
		}
	}
	return out
}

// nameOneManager does what the manual advises if no manager is where the others expect it: it sets --manager-addr.
func (h *history) nameOneManager() {
	managers := slices.DeleteFunc(slices.Clone(h.list), func(one *host) bool {
		return one.manager == nil || one.manager.epoch() != h.epoch
	})
	if len(managers) == 0 {
		return
	}
	// A manager that was demoted while it was down does not know that, but the others no longer call it.
	newest := slices.MaxFunc(managers, func(a, b *host) int {
		return cmp.Compare(a.manager.Raft().Applied, b.manager.Raft().Applied)
	}).manager.Raft().Members
	members := slices.DeleteFunc(slices.Clone(managers), func(one *host) bool {
		return !slices.ContainsFunc(newest, func(m raftnode.Member) bool { return m.ID == one.manager.Raft().ID })
	})
	if len(members) == 0 {
		return
	}
	for _, one := range members {
		outdated := func(m raftnode.Member) bool { return m.NodeID == string(one.identity.NodeID()) && m.Addr != one.addr }
		misses := func(other *host) bool { return slices.ContainsFunc(other.manager.Raft().Members, outdated) }
		if !slices.ContainsFunc(managers, misses) {
			return
		}
	}
	for _, one := range managers {
		h.note("%s is told the address of %s", one, members[0])
		one.manager.node.Load().Found(string(members[0].identity.NodeID()), members[0].addr)
	}
}
