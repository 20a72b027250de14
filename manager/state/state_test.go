package state

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

func id[T ~string](name string) T { return T(model.DeriveID(name)) }

// apply applies commands that must be accepted.
func apply(t testing.TB, s *State, cmds ...Command) *State {
	t.Helper()
	for _, c := range cmds {
		var r Result
		s, r, _ = Apply(s, c, Meta{At: epoch})
		if r.Err != nil {
			t.Fatalf("%T: %v", c, r.Err)
		}
	}
	return s
}

// populated returns a small cluster with one object of each kind.
func populated(t testing.TB) *State {
	t.Helper()
	subnet := func(p, gw string) []model.Subnet {
		return []model.Subnet{{Prefix: netip.MustParsePrefix(p), Gateway: netip.MustParseAddr(gw)}}
	}
	addr := func(p string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(p)} }
	return apply(t, New(),
		CreateCluster{model.Cluster{ID: id[model.ClusterID]("c"), Spec: model.DefaultClusterSpec()}},
		CreateNode{model.Node{ID: id[model.NodeID]("n"), Spec: model.NodeSpec{Name: "n1", Role: model.RoleManager}}},
		AssignRaftID{id[model.NodeID]("n")},
		CreateNode{model.Node{ID: id[model.NodeID]("n2")}},
		OpenSession{Node: id[model.NodeID]("n"), Manager: id[model.NodeID]("n"), NewEpoch: true},
		OpenSession{Node: id[model.NodeID]("n2"), Manager: id[model.NodeID]("n"), NewEpoch: true, Description: model.NodeDescription{Hostname: "host"}},
		CreateNetwork{model.Network{ID: id[model.NetworkID]("ingress"), Spec: model.NetworkSpec{Name: "ingress", Driver: "overlay", Ingress: true}}},
		CreateNetwork{model.Network{ID: id[model.NetworkID]("net"), Spec: model.NetworkSpec{Name: "app", Driver: "overlay"}}},
		AllocateNetwork{id[model.NetworkID]("ingress"), 4096, subnet("10.0.0.0/24", "10.0.0.1")},
		AllocateNetwork{id[model.NetworkID]("net"), 4097, subnet("10.0.1.0/28", "10.0.1.1")},
		AllocateNodeIngress{id[model.NodeID]("n"), addr("10.0.0.2/24")},
		CreateService{model.Service{ID: id[model.ServiceID]("svc"), Spec: model.ServiceSpec{Name: "web", Replicas: 2,
			Networks: []model.NetworkAttachment{{Network: id[model.NetworkID]("net")}},
			Ports:    []model.PortSpec{{Target: 80, Published: 8080}}, Task: model.TaskSpec{Command: []string{"x"}}}}},
		AllocateService{id[model.ServiceID]("svc"), 1, []model.VIP{{Network: id[model.NetworkID]("net"), Addr: netip.MustParseAddr("10.0.1.2")}}, []model.PortSpec{{Target: 80, Published: 8080}}},
		CreateTask{newTask("task", 1)},
		CreateTask{newTask("task2", 2)},
		AllocateTask{id[model.TaskID]("task"), []model.Endpoint{newEndpoint("task", "10.0.1.3/28")}},
		AssignTask{id[model.TaskID]("task"), id[model.NodeID]("n"), nil},
	)
}

func newTask(name string, slot uint32) model.Task {
	return model.Task{ID: id[model.TaskID](name), Service: id[model.ServiceID]("svc"), Slot: slot, SpecVersion: 1, Desired: model.DesireRunning,
		Networks: []model.NetworkAttachment{{Network: id[model.NetworkID]("net")}}, Spec: model.TaskSpec{Command: []string{"x"}}}
}

func newEndpoint(task, addr string) model.Endpoint {
	p := netip.MustParsePrefix(addr)
	return model.Endpoint{ID: id[model.EndpointID]("e" + task), Network: id[model.NetworkID]("net"), Task: id[model.TaskID](task),
		MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p}, DefaultRoute: true}
}

// TestRefusals shows that the state checks the commands of a planner again. It must refuse each of these with a
// reason.
func TestRefusals(t *testing.T) {
	s := populated(t)
	ep := func(change func(*model.Endpoint)) Command {
		e := newEndpoint("task2", "10.0.1.4/28")
		change(&e)
		return AllocateTask{id[model.TaskID]("task2"), []model.Endpoint{e}}
	}
	at := func(a string) func(*model.Endpoint) {
		return func(e *model.Endpoint) { e.Addrs = []netip.Prefix{netip.MustParsePrefix(a)} }
	}
	for _, tc := range []struct {
		c    Command
		code Code
		want string
	}{
		{ep(at("10.0.1.3/28")), FailedPrecondition, "address 10.0.1.3 of network app is held by task web.1."},
		{ep(at("10.0.1.2/28")), FailedPrecondition, "is held by service web (vip)"},
		{ep(at("10.0.1.1/28")), FailedPrecondition, "kept as its gateway address"},
		{ep(at("10.0.1.15/28")), FailedPrecondition, "kept as its broadcast address"},
		{ep(at("10.0.2.1/28")), InvalidArgument, "outside the subnets of network app"},
		{ep(at("10.0.1.4/24")), InvalidArgument, "prefix length"},
		{ep(func(e *model.Endpoint) { e.MAC = model.MAC{} }), InvalidArgument, "needs a MAC"},
		{ep(func(e *model.Endpoint) { e.Network = "x" }), NotFound, "network x does not exist"},
		{AllocateTask{Task: id[model.TaskID]("task2")}, InvalidArgument, "needs an endpoint"},
		{AssignTask{id[model.TaskID]("task2"), id[model.NodeID]("n"), nil}, 0, ""},
		{CreateTask{newTask("other", 1)}, AlreadyExists, "is there already"},
		{AllocateNodeIngress{id[model.NodeID]("n2"), []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}, FailedPrecondition, "held by node n1 (ingress)"},
		{RemoveNode{id[model.NodeID]("n"), true}, FailedPrecondition, "demote it first"},
		{RemoveNode{id[model.NodeID]("n2"), false}, FailedPrecondition, "is up"},
		{RemoveNetwork{id[model.NetworkID]("net")}, FailedPrecondition, "in use by service web"},
		{RemoveNetwork{id[model.NetworkID]("ingress")}, FailedPrecondition, "in use by service web"},
		{RemoveTask{id[model.TaskID]("task")}, FailedPrecondition, "stop it first"},
		{SetDesired{id[model.TaskID]("task"), model.DesireReady, "", false, ""}, FailedPrecondition, "already"},
		{ForgetService{id[model.ServiceID]("svc")}, FailedPrecondition, "not being removed"},
		{MarkNodeDown{id[model.NodeID]("n"), epoch}, FailedPrecondition, "heard of"},
		{UpdateNode{ID: id[model.NodeID]("n2"), Spec: model.NodeSpec{Name: "n1"}}, AlreadyExists, "has the name n1"},
		{UpdateNode{ID: id[model.NodeID]("n2"), Version: 1}, FailedPrecondition, "changed meanwhile"},
		{nil, InvalidArgument, "empty"},
	} {
		next, r, _ := Apply(s, tc.c, Meta{At: epoch})
		if tc.code == 0 {
			continue
		}
		if r.Err == nil || r.Err.Code != tc.code || !strings.Contains(r.Err.Message, tc.want) {
			t.Errorf("%T: %v, want %s: …%s…", tc.c, r.Err, tc.code, tc.want)
		}
		if next != s {
			t.Errorf("%T: a refusal made a new state", tc.c)
		}
	}
	if _, r, _ := Apply(New(), RemoveTask{"x"}, Meta{}); r.Err == nil || !strings.Contains(r.Err.Message, "init") {
		t.Errorf("without a cluster: %v", r.Err)
	}
}

func TestTaskStatesOnlyRise(t *testing.T) {
	s := populated(t)
	report := func(st model.TaskState, node string, epoch uint64) bool {
		next, r, _ := Apply(s, UpdateTaskStatus{id[model.TaskID]("task"), model.TaskStatus{State: st}, id[model.NodeID](node), epoch, false}, Meta{})
		s = next
		return r.Err == nil && r.Changed
	}
	for _, tc := range []struct {
		st    model.TaskState
		node  string
		epoch uint64
		want  bool
	}{
		{model.TaskRunning, "n2", 0, false},
		{model.TaskRunning, "n", 7, false},
		{model.TaskAssigned, "n", 0, false},
		{model.TaskOrphaned, "n", 0, false},
		{model.TaskRunning, "n", 1, true},
		{model.TaskRunning, "n", 1, false},
		{model.TaskStarting, "n", 1, false},
		{model.TaskFailed, "n", 1, true},
		{model.TaskComplete, "n", 1, false},
		{model.TaskRejected, "n", 1, false},
	} {
		if got := report(tc.st, tc.node, tc.epoch); got != tc.want {
			t.Errorf("%s by %s: changed %t, want %t", tc.st, tc.node, got, tc.want)
		}
	}
	if _, ok := s.Endpoint(id[model.EndpointID]("etask")); ok {
		t.Error("a task that failed has its endpoint")
	}
	h, ok := s.AddressHolder(id[model.NetworkID]("net"), netip.MustParseAddr("10.0.1.3"))
	if !ok || h.Why != "rest" {
		t.Errorf("its address is %v", h)
	}
}

// TestAcknowledge shows that an acknowledgement is ignored if the agent has restarted since, and that the acknowledged
// revision never decreases. It must not count as a change of the node.
func TestAcknowledge(t *testing.T) {
	s := populated(t)
	n, node := id[model.NodeID]("n"), func() model.Node { v, _ := s.Node(id[model.NodeID]("n")); return v }
	do := func(c Command) Result {
		next, r, changes := Apply(s, c, Meta{})
		if r.Err == nil && r.Changed != (len(changes) > 0) {
			t.Fatalf("%+v: changed %t, %d changes", c, r.Changed, len(changes))
		}
		s = next
		return r
	}
	before := node().Meta
	for _, c := range []struct {
		epoch, revision uint64
		changed         bool
		applied         uint64
	}{{1, 3, true, 3}, {1, 2, false, 3}, {1, 3, false, 3}, {7, 5, false, 3}, {1, 5, true, 5}} {
		if r := do(Acknowledge{n, c.epoch, c.revision}); r.Err != nil || r.Changed != c.changed || node().Applied != c.applied {
			t.Errorf("revision %d in epoch %d: %+v, applied %d", c.revision, c.epoch, r, node().Applied)
		}
	}
	if r := do(Acknowledge{n, 1, s.Revision() + 1}); r.Err == nil {
		t.Error("a revision of the future is acknowledged")
	}
	if node().Meta != before {
		t.Errorf("the node was changed: %+v", node().Meta)
	}
	do(OpenSession{Node: n, Manager: n, NewEpoch: true})
	if node().Applied != 0 {
		t.Error("what an agent had in force counts for the next one")
	}
	do(CloseSession{n, 2, n})
	if r := do(Acknowledge{n, 2, 3}); r.Changed {
		t.Error("a node without a session acknowledges")
	}
}

// TestOrphanStaysOne shows that late reports about an orphaned task do not change its state.
func TestOrphanStaysOne(t *testing.T) {
	s := populated(t)
	n, task := id[model.NodeID]("n"), id[model.TaskID]("task")
	for _, c := range []Command{
		UpdateTaskStatus{task, model.TaskStatus{State: model.TaskRunning}, n, 1, false}, CloseSession{n, 1, n}, MarkNodeDown{n, epoch},
		OpenSession{Node: n, Manager: n},
		UpdateTaskStatus{task, model.TaskStatus{State: model.TaskFailed}, n, 1, true},
	} {
		next, r, _ := Apply(s, c, Meta{At: epoch})
		if r.Err != nil {
			t.Fatalf("%T: %v", c, r.Err)
		}
		s = next
	}
	if v, _ := s.Task(task); v.Status.State != model.TaskOrphaned {
		t.Errorf("it is %s", v.Status.State)
	}
}

func TestFind(t *testing.T) {
	s := populated(t)
	full := id[model.NodeID]("n")
	for _, ref := range []string{string(full), "n1", string(full)[:9]} {
		if n, r := s.FindNode(ref); r != nil || n.ID != full {
			t.Errorf("%s: %v, %v", ref, n, r)
		}
	}
	// A name takes precedence over an id prefix.
	other := id[model.NodeID]("n2")
	s = apply(t, s, UpdateNode{ID: full, Spec: model.NodeSpec{Name: string(other)[:4], Role: model.RoleManager}})
	if n, r := s.FindNode(string(other)[:4]); r != nil || n.ID != full {
		t.Errorf("%v, %v", n, r)
	}
	for i := range 40 {
		s = apply(t, s, CreateNode{model.Node{ID: id[model.NodeID](fmt.Sprint("more", i)), Description: model.NodeDescription{Hostname: "twin"}}})
	}
	if _, r := s.FindNode("twin"); r == nil || r.Code != InvalidArgument || !strings.Contains(r.Message, "(twin, unknown)") || !strings.Contains(r.Message, "and 35 more") {
		t.Errorf("an ambiguous name: %v", r)
	}
	if _, r := s.FindService("nope"); r == nil || r.Code != NotFound {
		t.Errorf("%v", r)
	}
	if v, r := s.FindTask("web.1"); r != nil || v.ID != id[model.TaskID]("task") {
		t.Errorf("%v, %v", v, r)
	}
	if _, r := s.FindNetwork(""); r == nil {
		t.Error("nothing names a network")
	}
}

func TestEntryWindow(t *testing.T) {
	s := populated(t)
	b := Batch{At: epoch, Commands: []Command{AssignRaftID{id[model.NodeID]("n2")}, RemoveTask{"none"}}}
	entryID := func(i int) [16]byte { return [16]byte{byte(i), byte(i >> 8), byte(i >> 16), 1} }
	s, first, _, err := ApplyBatch(s, b, entryID(0))
	if err != nil || first[0].RaftID != 2 || first[1].Err == nil {
		t.Fatal(first, err)
	}
	for i := 1; i < maxAppliedEntries; i++ {
		s, _, _, _ = ApplyBatch(s, Batch{At: epoch}, entryID(i))
	}
	if _, again, changes, _ := ApplyBatch(s, b, entryID(0)); len(changes) > 0 || again[0] != first[0] || again[1].Err.Message != first[1].Err.Message {
		t.Errorf("the entry again: %v, was %v", again, first)
	}
	s, _, _, _ = ApplyBatch(s, Batch{At: epoch}, entryID(maxAppliedEntries))
	if s.applied.len() != maxAppliedEntries || s.Check() != nil {
		t.Errorf("%d entries are kept: %v", s.applied.len(), s.Check())
	}
}

// TestTasksShareTheirSpec shows that the tasks of a service share one copy of its spec, even after a restart.
func TestTasksShareTheirSpec(t *testing.T) {
	s := populated(t)
	var b bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	again, err := Restore(&b)
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*State{"made": s, "restored": again} {
		service, _ := s.Service(id[model.ServiceID]("svc"))
		task, _ := s.Task(id[model.TaskID]("task"))
		if &task.Spec.Command[0] != &service.Spec.Task.Command[0] {
			t.Errorf("%s: the task has a copy of its own", name)
		}
	}
}

// TestSnapshotDamage shows that a damaged or truncated snapshot is refused as a whole.
func TestSnapshotDamage(t *testing.T) {
	s := populated(t)
	s, _, _, err := ApplyBatch(s, Batch{At: epoch, Commands: []Command{RemoveService{id[model.ServiceID]("svc")}}}, [16]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if n, err := s.Snapshot().WriteTo(&b); err != nil || n != int64(b.Len()) {
		t.Fatal(n, err)
	}
	data := b.Bytes()
	again, err := Restore(bytes.NewReader(data))
	if err != nil || again.Hash() != s.Hash() || again.Check() != nil {
		t.Fatal(err, again.Check())
	}
	for i := range data {
		if got, err := Restore(bytes.NewReader(data[:i])); err == nil {
			t.Fatalf("an image cut at %d of %d is accepted: %v", i, len(data), got.Revision())
		}
	}
	step := 1
	if testenv.Quick() {
		step = 101
	}
	for bit := 0; bit < 8*len(data); bit += step {
		bad := bytes.Clone(data)
		bad[bit/8] ^= 1 << (bit % 8)
		if got, err := Restore(bytes.NewReader(bad)); err == nil && got.Hash() != s.Hash() {
			t.Fatalf("an image with another bit %d is accepted", bit)
		}
	}
}

// TestConcurrentUse shows that concurrent readers of one view, and concurrent applies to it, do not affect each
// other.
func TestConcurrentUse(t *testing.T) {
	s := populated(t)
	hash := s.Hash()
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			mine := s
			for j := range 200 {
				mine, _, _ = Apply(mine, CreateNode{model.Node{ID: id[model.NodeID](fmt.Sprint(i, j))}}, Meta{At: epoch})
			}
			if got := mine.NodeCount(); got != 202 {
				t.Errorf("%d nodes", got)
			}
			d := NewDraft(s, epoch)
			d.Do(RemoveService{id[model.ServiceID]("svc")})
		})
		wg.Go(func() {
			for range 200 {
				n := 0
				for range s.Nodes() {
					n++
				}
				if n != 2 {
					t.Errorf("%d nodes", n)
				}
			}
		})
	}
	wg.Wait()
	if err := s.Check(); err != nil || s.Hash() != hash {
		t.Errorf("the state has changed: %v", err)
	}
}

// TestFreedBound shows that a pool remembers a limited number of freed addresses, and forgets those first that were
// freed first.
func TestFreedBound(t *testing.T) {
	s := New()
	s = apply(t, s,
		CreateCluster{model.Cluster{ID: id[model.ClusterID]("c"), Spec: model.DefaultClusterSpec()}},
		CreateNode{model.Node{ID: id[model.NodeID]("n")}},
		CreateNetwork{model.Network{ID: id[model.NetworkID]("net"), Spec: model.NetworkSpec{Name: "i", Driver: "overlay", Ingress: true}}},
		AllocateNetwork{id[model.NetworkID]("net"), 5000, []model.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/16"), Gateway: netip.MustParseAddr("10.0.0.1")}}})
	now := epoch
	for range maxFreed + 10 {
		a, _ := s.FreeAddr(id[model.NetworkID]("net"), false, now)
		var r Result
		s, r, _ = Apply(s, AllocateNodeIngress{id[model.NodeID]("n"), []netip.Prefix{netip.PrefixFrom(a, 16)}}, Meta{At: now})
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		now = now.Add(time.Second)
	}
	if n := s.freed.len(); n != maxFreed {
		t.Errorf("%d freed addresses are remembered, %d are wanted", n, maxFreed)
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}
