package state

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

var (
	oldManager = id[model.NodeID]("n")
	oldWorker  = id[model.NodeID]("n2")
	newManager = id[model.NodeID]("new")
	openNet    = id[model.NetworkID]("open")
)

// restored recovers populated on a new node. There the sandbox "old" on the manager has 10.0.2.2.
func restored(t *testing.T, a RecoverConfig) *State {
	t.Helper()
	open := func(n model.NodeID) Command {
		desc := model.NodeDescription{Hostname: "host", FeatureLevel: model.SlotLevel, APIAddr: "192.0.2.1:4747"}
		return OpenSession{Node: n, Manager: oldManager, Description: desc}
	}
	spec := model.NetworkSpec{Name: "open", Driver: "overlay", Attachable: true}
	subnet := model.Subnet{Prefix: netip.MustParsePrefix("10.0.2.0/24"), Gateway: netip.MustParseAddr("10.0.2.1")}
	s := apply(t, populated(t), open(oldManager), open(oldWorker),
		CreateNetwork{model.Network{ID: openNet, Spec: spec}},
		AllocateNetwork{openNet, 4098, []model.Subnet{subnet}}, attachSandbox("old", oldManager))
	a.At, a.Node = epoch, model.Node{ID: newManager}
	next, err := s.Recover(a)
	if err != nil {
		t.Fatal(err)
	}
	return reread(t, next.State)
}

func attachSandbox(name string, node model.NodeID) Command {
	a := model.NetworkAttachment{Network: openNet}
	return CreateAttachment{Sandbox: id[model.TaskID](name), Name: name, Node: node, Attachment: a}
}

// reread checks a state, and returns it from its snapshot.
func reread(t *testing.T, s *State) *State {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.Snapshot().WriteTo(&b); err != nil || s.Check() != nil {
		t.Fatal(err, s.Check())
	}
	s, err := Restore(&b)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// sandboxUse returns the report of a sandbox that got its address at a time.
func sandboxUse(name, addr string, at time.Time) ReportUse {
	task, p := id[model.TaskID](name), netip.MustParsePrefix(addr)
	return ReportUse{oldWorker, model.AddressUse{
		Sandboxes: []model.Task{{
			ID: task, ServiceName: name, Networks: []model.NetworkAttachment{{Network: openNet}},
			Status: model.TaskStatus{State: model.TaskRunning},
		}},
		Endpoints: []model.Endpoint{
			{Meta: model.Meta{CreatedAt: at}, Task: task, Network: openNet, Addrs: []netip.Prefix{p}},
		},
		Networks: []model.NetworkAttachment{{Network: openNet}},
	}}
}

func TestRecoveredClusterAwaitsItsNodes(t *testing.T) {
	s := restored(t, RecoverConfig{Level: model.SlotLevel})
	due := epoch.Add(model.MassLossWait)
	if n, _ := s.Node(oldWorker); n.Status.State != model.NodeDisconnected || !n.Status.Awaited.Equal(due) {
		t.Errorf("the worker is %+v", n.Status)
	}
	reported := apply(t, s, sandboxUse("box", "10.0.2.9/24", epoch))
	spec := model.NetworkSpec{Name: "later", Driver: "overlay"}
	for _, c := range []struct {
		when    string
		s       *State
		network string
		at      time.Time
		want    string
	}{
		{"at first", s, "open", epoch, " on host, n1:"},
		{"in the end", s, "open", due, ""},
		{"after the worker's report", reported, "open", epoch, ""},
		{"after a report without it", reported, "app", epoch, " on n1:"},
		{"without the manager", apply(t, reported, RemoveNode{ID: oldManager}), "app", epoch, ""},
		{"at first", apply(t, s, CreateNetwork{model.Network{ID: id[model.NetworkID]("l"), Spec: spec}}),
			"later", epoch, ""},
	} {
		n, _ := c.s.FindNetwork(c.network)
		if why, _ := c.s.AwaitsReports(n, c.at); !strings.Contains(why, c.want) || (why == "") != (c.want == "") {
			t.Errorf("network %s %s: %q", c.network, c.when, why)
		}
	}
}

func TestRecoveryBelowItsLevelStoresNothingNew(t *testing.T) {
	s := restored(t, RecoverConfig{Level: model.SlotLevel - 1})
	c, _ := s.Cluster()
	if n, _ := s.Node(oldWorker); c.Recovery != nil || !n.Status.Awaited.IsZero() {
		t.Errorf("%+v, %+v", c.Recovery, n.Status)
	}
}

func TestReportedSandboxKeepsItsAddressUnlessAYoungerOneHasIt(t *testing.T) {
	s := restored(t, RecoverConfig{Level: model.SlotLevel})
	later := epoch.Add(time.Second)
	for _, c := range []struct {
		s            *State
		addr         string
		at           time.Time
		holder, ends string
	}{
		{s, "10.0.2.9", later, "box", "10.0.2.9"},
		{s, "10.0.2.2", later, "box", "10.0.2.2"},
		{s, "10.0.2.2", epoch.Add(-time.Second), "old", "10.0.2.3"},
		{apply(t, s, attachSandbox("newer", newManager)), "10.0.2.3", later, "newer", "10.0.2.4"},
	} {
		s := reread(t, apply(t, c.s, sandboxUse("box", c.addr+"/24", c.at)))
		holder, _ := s.AddressHolder(openNet, netip.MustParseAddr(c.addr))
		box, _ := s.AddressHolder(openNet, netip.MustParseAddr(c.ends))
		task, _ := s.Task(id[model.TaskID]("box"))
		if holder.Name != c.holder || box.Name != "box" || task.Status.State != model.TaskRunning {
			t.Errorf("%s is of %q, %s of %q; the sandbox is %s", c.addr, holder, c.ends, box, task.Status.State)
		}
		if _, r, _ := Apply(s, sandboxUse("other", "10.0.2.99/24", later), Meta{At: epoch}); r.Changed {
			t.Error("a second report was taken")
		}
	}
}

func TestAddressesOfYoungerTasksRest(t *testing.T) {
	network := id[model.NetworkID]("net")
	young := newEndpoint("young", "10.0.1.3/28") // the copy has an older task there
	young.Meta.CreatedAt = epoch.Add(time.Second)
	elsewhere := model.NetworkAttachment{Network: network}
	elsewhere.Addrs = []netip.Addr{netip.MustParseAddr("10.0.1.4"), netip.MustParseAddr("10.0.1.2"), {}}
	s := restored(t, RecoverConfig{Level: model.SlotLevel})
	s = reread(t, apply(t, s, ReportUse{oldWorker, model.AddressUse{
		Endpoints: []model.Endpoint{young}, Networks: []model.NetworkAttachment{elsewhere}, Grace: time.Hour,
	}}))
	if h, _ := s.AddressHolder(network, young.Addrs[0].Addr()); !h.Until.After(epoch.Add(time.Hour)) {
		t.Errorf("the address of the task that stops: %+v", h)
	}
	if old, _ := s.Task(id[model.TaskID]("task")); !old.Status.State.Terminal() {
		t.Errorf("the older task is %s", old.Status.State)
	}
	if next, _ := s.FreeAddr(network, false, epoch); next.String() != "10.0.1.5" {
		t.Errorf("the next address is %s", next)
	}
}

func TestTrialHasAnotherIDAndNoOtherNode(t *testing.T) {
	fresh := model.Cluster{ID: id[model.ClusterID]("trial")}
	s := restored(t, RecoverConfig{Level: model.SlotLevel, Trial: &fresh})
	if c, _ := s.Cluster(); c.ID != fresh.ID || c.Recovery != nil {
		t.Errorf("the cluster is %+v", c)
	}
	for n := range s.Nodes() {
		if n.ID != newManager {
			t.Errorf("%s is there", n)
		}
	}
}
