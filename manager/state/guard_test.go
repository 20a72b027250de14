package state

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// refused applies a command that must be refused with this code and message.
func refused(t *testing.T, s *State, at time.Time, c Command, code Code, want string) {
	t.Helper()
	next, r, _ := Apply(s, c, Meta{At: at})
	if r.Err == nil || r.Err.Code != code || !strings.Contains(r.Err.Message, want) || next != s {
		t.Errorf("%T: %v, want %s: …%s…", c, r.Err, code, want)
	}
}

// TestAddressRests shows that a freed address is only assigned to another object after a delay.
func TestAddressRests(t *testing.T) {
	s := populated(t)
	s = apply(t, s, UpdateTaskStatus{id[model.TaskID]("task"), model.TaskStatus{State: model.TaskFailed}, id[model.NodeID]("n"), 0, true})
	again := AllocateTask{id[model.TaskID]("task2"), []model.Endpoint{newEndpoint("task2", "10.0.1.3/28")}}
	rest := model.DefaultClusterSpec().AddressRest
	refused(t, s, epoch.Add(rest-time.Nanosecond), again, FailedPrecondition, "rests until")
	if _, r, _ := Apply(s, again, Meta{At: epoch.Add(rest)}); r.Err != nil {
		t.Error(r.Err)
	}
}

// TestPoolWaitsForARest shows that a pool without unused addresses returns the time at which the next freed address
// becomes available, and assigns it then.
func TestPoolWaitsForARest(t *testing.T) {
	net := id[model.NetworkID]("net")
	s := apply(t, New(),
		CreateCluster{model.Cluster{ID: id[model.ClusterID]("c"), Spec: model.DefaultClusterSpec()}},
		CreateNode{model.Node{ID: id[model.NodeID]("n")}},
		CreateNetwork{model.Network{ID: net, Spec: model.NetworkSpec{Name: "i", Driver: "overlay", Ingress: true}}},
		AllocateNetwork{net, 5000, []model.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/29"), Gateway: netip.MustParseAddr("10.0.0.1")}}})
	for a := netip.MustParseAddr("10.0.0.2"); a.Compare(netip.MustParseAddr("10.0.0.6")) <= 0; a = a.Next() {
		s = apply(t, s, AllocateNodeIngress{id[model.NodeID]("n"), []netip.Prefix{netip.PrefixFrom(a, 29)}})
	}
	due := epoch.Add(model.DefaultClusterSpec().AddressRest)
	if a, at := s.FreeAddr(net, false, due.Add(-time.Second)); a.IsValid() || !at.Equal(due) {
		t.Errorf("before: %s, due %s", a, at)
	}
	if a, _ := s.FreeAddr(net, false, due); a.String() != "10.0.0.2" {
		t.Errorf("then: %s", a)
	}
	// The assignment also removes the record of the delay, so that a snapshot restores the same state.
	s, _, _ = Apply(s, AllocateNodeIngress{id[model.NodeID]("n"), []netip.Prefix{netip.MustParsePrefix("10.0.0.2/29")}}, Meta{At: due})
	var image bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	if again, err := Restore(&image); err != nil || again.Hash() != s.Hash() || s.Check() != nil {
		t.Errorf("its snapshot: %v, %v", err, s.Check())
	}
}

func TestServiceGuards(t *testing.T) {
	s := populated(t)
	web, _ := s.Service(id[model.ServiceID]("svc"))
	other := web.Spec
	other.Name = "other"
	refused(t, s, epoch, CreateService{model.Service{ID: id[model.ServiceID]("other"), Spec: other}}, FailedPrecondition, "port 8080/tcp is in use by service web")

	spec := web.Spec
	spec.Replicas = 5
	s = apply(t, s, UpdateService{ID: web.ID, Spec: spec, Version: web.Meta.Updated})
	refused(t, s, epoch, UpdateService{ID: web.ID, Spec: web.Spec, Version: web.Meta.Updated}, FailedPrecondition, "changed meanwhile")

	vip := model.VIP{Network: id[model.NetworkID]("net"), Addr: netip.MustParseAddr("10.0.1.5")}
	web, _ = s.Service(web.ID)
	refused(t, s, epoch, AllocateService{web.ID, web.SpecVersion, []model.VIP{vip, vip}, web.Ports}, InvalidArgument, "twice")
	taken := model.VIP{Network: vip.Network, Addr: netip.MustParseAddr("10.0.1.3")}
	refused(t, s, epoch, AllocateService{web.ID, web.SpecVersion, []model.VIP{taken}, web.Ports}, FailedPrecondition, "held by task web.1")
}

func TestManagerGuards(t *testing.T) {
	s := populated(t)
	n, n2 := id[model.NodeID]("n"), id[model.NodeID]("n2")
	refused(t, s, epoch, UpdateNode{ID: n}, FailedPrecondition, "is the last manager")
	s = apply(t, s, UpdateNode{ID: n2, Spec: model.NodeSpec{Role: model.RoleManager}}, AssignRaftID{n2})
	a, _ := s.Node(n)
	b, _ := s.Node(n2)
	if a.RaftID == b.RaftID || b.RaftID == 0 {
		t.Errorf("raft ids %d and %d", a.RaftID, b.RaftID)
	}
	// A raft id that was given up is not assigned again.
	s = apply(t, s, ClearRaftID{n2}, AssignRaftID{n2})
	if again, _ := s.Node(n2); again.RaftID <= b.RaftID {
		t.Errorf("raft id %d after %d", again.RaftID, b.RaftID)
	}
	s = apply(t, s, CloseSession{Node: n2, Epoch: b.Epoch, Manager: n})
	refused(t, s, epoch, UpdateNode{ID: n}, FailedPrecondition, "only 0 of 1 managers would be up")
}

// TestVersionCountsSpecs shows that a version which a user has read stays valid until the spec changes. Below SpecLevel,
// every change makes it invalid.
func TestVersionCountsSpecs(t *testing.T) {
	for _, level := range []uint32{1, SpecLevel} {
		s := apply(t, populated(t), RaiseLevel{level})
		web, _ := s.Service(id[model.ServiceID]("svc"))
		n, _ := s.Node(id[model.NodeID]("n2"))
		c, _ := s.Cluster()
		s = apply(t, s, SetUpdateStatus{web.ID, web.SpecVersion, model.UpdateStatus{State: model.UpdateCompleted}}, SetNodeCert{n.ID, model.RoleWorker, "7", 0}, SetTokens{})
		web.Spec.Replicas++
		n.Spec.Name = "renamed"
		c.Spec.TaskHistory++
		for _, update := range []Command{UpdateService{ID: web.ID, Spec: web.Spec, Version: web.Meta.Updated}, UpdateNode{n.ID, n.Spec, n.Meta.Updated}, UpdateCluster{c.Spec, c.Meta.Updated}} {
			if level >= SpecLevel {
				s = apply(t, s, update)
			}
			refused(t, s, epoch, update, FailedPrecondition, "changed meanwhile")
		}
	}
}
