package agent

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/swarmnet/swarmnet/agent/pathloop"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
	"github.com/swarmnet/swarmnet/overlay/pathmtu"
	pathmtukernel "github.com/swarmnet/swarmnet/overlay/pathmtu/kernel"
)

// narrow has paths with a given MTU. With 0, there is no reply.
type narrow struct {
	wide
	carries atomic.Int64
}

func (n *narrow) Search(_ context.Context, net pathloop.Net, _ pathmtu.Peer, last int) (int, error) {
	if net.VNI != 4096 || net.Port != 4789 {
		return 0, errors.New("not by the ingress network's way")
	}
	return pathmtu.Search(1500, last, func(sizes []int) (got int, _ error) {
		for _, s := range sizes {
			if s <= int(n.carries.Load()) {
				got = max(got, s)
			}
		}
		return got, nil
	})
}

// The path MTU to the other nodes limits the networks of this one, and is reported to the managers. After a restart,
// the agent continues with the reported value.
func TestNetworksFollowTheWays(t *testing.T) {
	h, b, dir := newHost(), newBoss(t), t.TempDir()
	ways := &narrow{}
	ways.carries.Store(1300)
	h.paths = ways
	set := assignments(1, want("t1", model.DesireRunning, model.TaskAssigned))
	set.Cluster.DataPathPort = 4789
	set.Networks["ingress"] = model.Network{ID: "ingress", VNI: 4096, Spec: model.NetworkSpec{Driver: model.DriverOverlay, Ingress: true},
		Subnets: []model.Subnet{{Prefix: netip.MustParsePrefix("10.255.0.0/24")}}}
	for id, last := range map[model.NodeID]byte{"n1": 1, "n2": 2} {
		n := set.Nodes[id]
		n.ID, n.Description.VTEP, n.Ingress = id, netip.AddrFrom4([4]byte{192, 0, 2, last}), []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 255, 0, last}), 24)}
		set.Nodes[id] = n
	}
	_, stop := startAgent(t, h, dir, b.addr)
	b.sets <- set
	mtu := func(want int) func() bool {
		return func() bool {
			h.mu.Lock()
			defer h.mu.Unlock()
			return len(h.fabric.Networks) == 2 && h.fabric.Networks[0].MTU == want-model.VXLANOverhead(netip.Addr{})
		}
	}
	described := func(want int) func() bool {
		return func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.described.UnderlayMTU == want }
	}
	testwait.Until(t, "the networks are lowered", mtu(1300))
	testwait.Until(t, "the managers are told", described(1300))
	self := set.Nodes["n1"]
	self.Description.UnderlayMTU = 1300
	set.Nodes["n1"], set.Revision = self, 2
	b.sets <- set
	testwait.Until(t, "the managers' answer", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.applied == 2 })
	stop()
	ways.carries.Store(0) // there are no more replies
	b.mu.Lock()
	b.described.UnderlayMTU = 0
	b.mu.Unlock()
	_, stop = startAgent(t, h, dir, b.addr)
	defer stop()
	testwait.Until(t, "a restarted agent tells the same", described(1300))
	if !mtu(1300)() {
		t.Errorf("its networks are %v", h.fabric)
	}
	ways.carries.Store(1500)
	testwait.Until(t, "the ways have become wide, and the managers are told", described(1500))
}

func (fakeGossip) Ping(model.NodeID, netip.AddrPort) error { return nil }

func (fakeGossip) SetAlarm(bool, int) {}

func (fakeGossip) SetComplaint([]byte)                 {}
func (fakeGossip) Complaints() map[model.NodeID][]byte { return nil }
func (fakeGossip) Alarms() map[gossip.Way]int          { return nil }

func (wide) Echo(context.Context, model.AssignmentSet, model.Node) error { return nil }

func (wide) PingInTunnel(context.Context, model.Node) error { return nil }

func (wide) Entered() uint64 { return 0 }

func (wide) Check(_ context.Context, _ *pathmtukernel.Checker, _ pathloop.Net, all []pathmtukernel.Check,
	got func(int)) error {
	for i := range all {
		got(i)
	}
	return nil
}

func (wide) NudgeEntering() (int, error) { return 0, nil }

func (wide) Nudger(_, _ map[netip.Addr]bool) func([]string) error {
	return func([]string) error { return nil }
}

func (fakeGossip) ChangeRows([]gossip.Change) {}

func (fakeGossip) Since(model.NodeID, gossip.Head) []*gossip.Signed { return nil }
