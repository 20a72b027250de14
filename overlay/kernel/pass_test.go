package kernel

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// missing returns the changes that a new daemon would make.
func (h *host) missing() []string {
	h.site.t.Helper()
	fresh := New(Config{HostNS: h.Path, NetnsDir: h.fabric.cfg.NetnsDir})
	defer fresh.Close()
	ctx, p := plan.Dry(context.Background())
	if _, err := fresh.Reconcile(ctx, h.desired()); err != nil {
		h.site.t.Fatal(err)
	}
	return p.Lines()
}

// Networks and endpoints come and go without a full read of the fabric. The result is the same as with one.
func TestKernelStepsLeaveNothingForALook(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2, 1, 2, 3)
	const local = model.FirstLocalSwitch + 4
	s.addNetwork(local, false)
	for v, change := range map[model.VNI]func(*model.NetworkSpec){
		3:     func(spec *model.NetworkSpec) { spec.Internal = true },
		local: func(spec *model.NetworkSpec) { spec.Driver = model.DriverBridge },
	} {
		n := s.set.Networks[networkID(v)]
		change(&n.Spec)
		s.set.Networks[n.ID] = n
	}
	h := s.hosts[0]
	h.fabric.cfg.Dirty = func() bool { return false }
	h.reconcile()
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 24 {
		for range 2 {
			v, on := []model.VNI{1, 2, 3, local}[r.IntN(4)], r.IntN(2)
			id := model.EndpointID(fmt.Sprintf("box%d-%d", v, 5+on))
			if _, there := s.set.Endpoints[id]; there {
				delete(s.set.Endpoints, id)
			} else {
				s.hosts[on].addBox(v, byte(5+on))
			}
		}
		h.withoutFullRead(func() { h.reconcile() })
		if lines := h.missing(); len(lines) > 0 {
			t.Fatalf("after step %d: %v", step, lines)
		}
	}
}

// Nodes come, go and move without a full read of the fabric, too.
func TestKernelNodesChangeWithoutALook(t *testing.T) {
	t.Parallel()
	s := newSite(t, 4, 1)
	h := s.hosts[0]
	for i, on := range s.hosts {
		on.addBox(1, byte(5+i))
	}
	h.fabric.cfg.Dirty = func() bool { return false }
	h.reconcile()
	all, r := maps.Clone(s.set.Nodes), rand.New(rand.NewPCG(1, 2))
	for step := range 24 {
		n := all[s.hosts[1+r.IntN(3)].id]
		switch r.IntN(4) {
		case 0:
			n.Description.VTEP = netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + step)})
		case 1:
			n.Ingress = nil
		}
		s.set.Nodes[n.ID] = n
		if r.IntN(3) == 0 {
			delete(s.set.Nodes, n.ID)
		}
		h.withoutFullRead(func() { h.reconcile() })
		if lines := h.missing(); len(lines) > 0 {
			t.Fatalf("after step %d: %v", step, lines)
		}
	}
}

// The events of a new node's entries are known as our own, as long as that node stays.
func TestKernelOwnEntriesAreRecognised(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	h, other := s.hosts[0], s.set.Nodes[s.hosts[1].id]
	h.fabric.cfg.Dirty = func() bool { return false }
	delete(s.set.Nodes, other.ID)
	h.reconcile()
	events, err := nl.ListenLinks(h.fabric.Path(), nl.Listen{Neighbours: true})
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	s.set.Nodes[other.ID] = other
	ops := h.reconcile()
	foreign := nl.Neigh{
		Index: h.inFabric().Link("vx-4096").Index, Addr: other.Ingress[0].Addr(), MAC: model.GatewayMAC(9),
	}
	h.inFabric().With(func(c *nl.Conn) error { return c.SetNeighs([]nl.Neigh{foreign}) })
	own := map[nl.Neigh]bool{}
	for done := false; !done && err == nil; {
		err = events.Next(func(e nl.Event) {
			done = done || e.Added == foreign
			if h.fabric.Wrote(e.Added) {
				own[e.Added] = true
			}
		})
	}
	if err != nil || len(ops) == 0 || len(own) != len(ops) || own[foreign] {
		t.Fatalf("after %v, these count as ours: %v, %v", ops, own, err)
	}
	delete(s.set.Nodes, other.ID)
	h.reconcile()
	for n := range own {
		if h.fabric.Wrote(n) {
			t.Errorf("another program could restore %v unnoticed", n)
		}
	}
}

// withoutFullRead fails the test if fn reads the whole fabric.
func (h *host) withoutFullRead(fn func()) {
	h.site.t.Helper()
	looked := time.Now() // so that no periodic full read is due
	h.fabric.lastFullRead = looked
	fn()
	if h.fabric.Looked() != looked {
		h.site.t.Fatal("the whole fabric was read")
	}
}

func TestKernelAnEventChecksItsNetwork(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2, 1, 2)
	h := s.hosts[0]
	h.addBox(1, 5)
	h.addBox(2, 5)
	remote := s.hosts[1].addBox(2, 6)
	var named []model.VNI
	h.fabric.cfg.Dirty = func() bool { return false }
	h.fabric.cfg.Events = func() ([]model.VNI, bool) { return named, true }
	h.reconcile()
	named = []model.VNI{1, 2, 9, model.FirstVNI}
	h.withoutFullRead(func() { h.reconcile() })

	vxlan := h.inFabric().Link("vx-2").Index
	h.inFabric().With(func(c *nl.Conn) error { return c.DelNeighs([]nl.Neigh{{Index: vxlan, Addr: remote.addr}}) })
	named = []model.VNI{1}
	h.withoutFullRead(func() { h.reconcile() })
	named = []model.VNI{2}
	if ops, lines := h.reconcile(), h.missing(); len(ops) != 1 || len(lines) > 0 {
		t.Errorf("the pass does %v, and leaves %v", ops, lines)
	}
}
