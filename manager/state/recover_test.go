package state

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
)

var (
	oldManager = id[swarmnet.NodeID]("n")
	oldWorker  = id[swarmnet.NodeID]("n2")
	newManager = id[swarmnet.NodeID]("new")
	openNet    = id[swarmnet.NetworkID]("open")
)

// restored recovers populated on a new node. There the sandbox "old" on the manager has 10.0.2.2.
func restored(t *testing.T, a RecoverConfig) *State {
	t.Helper()
	open := func(n swarmnet.NodeID) Command {
		desc := swarmnet.NodeDescription{Hostname: "host", FeatureLevel: swarmnet.SlotLevel, APIAddr: "192.0.2.1:4747"}
		return OpenSession{Node: n, Manager: oldManager, Description: desc}
	}
	spec := swarmnet.NetworkSpec{Name: "open", Driver: "overlay", Attachable: true}
	subnet := swarmnet.Subnet{Prefix: netip.MustParsePrefix("10.0.2.0/24"), Gateway: netip.MustParseAddr("10.0.2.1")}
	s := apply(t, populated(t), open(oldManager), open(oldWorker),
		CreateNetwork{swarmnet.Network{ID: openNet, Spec: spec}},
		AllocateNetwork{openNet, 4098, []swarmnet.Subnet{subnet}}, attachSandbox("old", oldManager))
	a.At, a.Node = epoch, swarmnet.Node{ID: newManager}
	next, err := s.Recover(a)
	if err != nil {
		t.Fatal(err)
	}
	return reread(t, next.State)
}

func attachSandbox(name string, node swarmnet.NodeID) Command {
	a := swarmnet.NetworkAttachment{Network: openNet}
	return CreateAttachment{Sandbox: id[swarmnet.TaskID](name), Name: name, Node: node, Attachment: a}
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
	task, p := id[swarmnet.TaskID](name), netip.MustParsePrefix(addr)
	return ReportUse{oldWorker, swarmnet.AddressUse{
		Sandboxes: []swarmnet.Task{{
			ID: task, ServiceName: name, Networks: []swarmnet.NetworkAttachment{{Network: openNet}},
			Status: swarmnet.TaskStatus{State: swarmnet.TaskRunning},
		}},
		Endpoints: []swarmnet.Endpoint{
			{Meta: swarmnet.Meta{CreatedAt: at}, Task: task, Network: openNet, Addrs: []netip.Prefix{p}},
		},
		Networks: []swarmnet.NetworkAttachment{{Network: openNet}},
	}}
}

func TestRecoveredClusterAwaitsItsNodes(t *testing.T) {
	s := restored(t, RecoverConfig{Level: swarmnet.SlotLevel})
	due := epoch.Add(swarmnet.MassLossWait)
	if n, _ := s.Node(oldWorker); n.Status.State != swarmnet.NodeDisconnected || !n.Status.Awaited.Equal(due) {
		t.Errorf("the worker is %+v", n.Status)
	}
	reported := apply(t, s, sandboxUse("box", "10.0.2.9/24", epoch))
	spec := swarmnet.NetworkSpec{Name: "later", Driver: "overlay"}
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
		{"at first", apply(t, s, CreateNetwork{swarmnet.Network{ID: id[swarmnet.NetworkID]("l"), Spec: spec}}),
			"later", epoch, ""},
	} {
		n, _ := c.s.FindNetwork(c.network)
		if why, _ := c.s.AwaitsReports(n, c.at); !strings.Contains(why, c.want) || (why == "") != (c.want == "") {
			t.Errorf("network %s %s: %q", c.network, c.when, why)
		}
	}
}

func TestRecoveryBelowItsLevelStoresNothingNew(t *testing.T) {
	s := restored(t, RecoverConfig{Level: swarmnet.SlotLevel - 1})
	c, _ := s.Cluster()
	if n, _ := s.Node(oldWorker); c.Recovery != nil || !n.Status.Awaited.IsZero() {
		t.Errorf("%+v, %+v", c.Recovery, n.Status)
	}
}

func TestReportedSandboxKeepsItsAddressUnlessAYoungerOneHasIt(t *testing.T) {
	s := restored(t, RecoverConfig{Level: swarmnet.SlotLevel})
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
		task, _ := s.Task(id[swarmnet.TaskID]("box"))
		if holder.Name != c.holder || box.Name != "box" || task.Status.State != swarmnet.TaskRunning {
			t.Errorf("%s is of %q, %s of %q; the sandbox is %s", c.addr, holder, c.ends, box, task.Status.State)
		}
		if _, r, _ := Apply(s, sandboxUse("other", "10.0.2.99/24", later), Meta{At: epoch}); r.Changed {
			t.Error("a second report was taken")
		}
	}
}

func TestAddressesOfYoungerTasksRest(t *testing.T) {
	network := id[swarmnet.NetworkID]("net")
	young := newEndpoint("young", "10.0.1.3/28") // the copy has an older task there
	young.Meta.CreatedAt = epoch.Add(time.Second)
	elsewhere := swarmnet.NetworkAttachment{Network: network}
	elsewhere.Addrs = []netip.Addr{netip.MustParseAddr("10.0.1.4"), netip.MustParseAddr("10.0.1.2"), {}}
	s := restored(t, RecoverConfig{Level: swarmnet.SlotLevel})
	s = reread(t, apply(t, s, ReportUse{oldWorker, swarmnet.AddressUse{
		Endpoints: []swarmnet.Endpoint{young}, Networks: []swarmnet.NetworkAttachment{elsewhere}, Grace: time.Hour,
	}}))
	if h, _ := s.AddressHolder(network, young.Addrs[0].Addr()); !h.Until.After(epoch.Add(time.Hour)) {
		t.Errorf("the address of the task that stops: %+v", h)
	}
	if old, _ := s.Task(id[swarmnet.TaskID]("task")); !old.Status.State.Terminal() {
		t.Errorf("the older task is %s", old.Status.State)
	}
	if next, _ := s.FreeAddr(network, false, epoch); next.String() != "10.0.1.5" {
		t.Errorf("the next address is %s", next)
	}
}

func TestTrialHasAnotherIDAndNoOtherNode(t *testing.T) {
	fresh := swarmnet.Cluster{ID: id[swarmnet.ClusterID]("trial")}
	s := restored(t, RecoverConfig{Level: swarmnet.SlotLevel, Trial: &fresh})
	if c, _ := s.Cluster(); c.ID != fresh.ID || c.Recovery != nil {
		t.Errorf("the cluster is %+v", c)
	}
	for n := range s.Nodes() {
		if n.ID != newManager {
			t.Errorf("%s is there", n)
		}
	}
}
