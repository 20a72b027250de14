package dispatcher

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// world builds states from commands.
type world struct {
	t *testing.T
	s *state.State
}

func id[T ~string](name string) T { return T(model.DeriveID(name)) }

func (w *world) do(cmds ...state.Command) {
	w.t.Helper()
	for _, c := range cmds {
		next, r, _ := state.Apply(w.s, c, state.Meta{At: time.Unix(1000, 0)})
		if r.Err != nil {
			w.t.Fatalf("%T: %v", c, r.Err)
		}
		w.s = next
	}
}

func newWorld(t *testing.T, nodes ...string) *world {
	w := &world{t: t, s: state.New()}
	w.do(state.CreateCluster{Cluster: model.Cluster{
		ID: id[model.ClusterID]("c"), Spec: model.DefaultClusterSpec(), Epoch: 3,
		Tokens:     []model.JoinToken{{Role: model.RoleWorker, Secret: "hidden-token", SecretHash: []byte("hidden-hash")}},
		CA:         model.CA{RootCert: []byte("root"), RootKey: []byte("hidden-key")},
		GossipKeys: []model.GossipKey{{ID: 1, Key: []byte("gossip")}},
	}}, state.RaiseLevel{Level: version.FeatureLevel})
	for i, n := range nodes {
		nid := id[model.NodeID](n)
		w.do(state.CreateNode{Node: model.Node{ID: nid}},
			state.OpenSession{Node: nid, Manager: nid, NewEpoch: true, Description: model.NodeDescription{
				Hostname: n, APIAddr: n + ":4747", FeatureLevel: version.FeatureLevel,
			}})
		if i == 0 {
			w.do(state.SetRaftID{Node: nid, RaftID: 1})
		}
	}
	return w
}

func (w *world) network(name string, third byte, ingress bool) {
	p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, third, 0}), 24)
	nid := id[model.NetworkID](name)
	w.do(state.CreateNetwork{Network: model.Network{ID: nid, Spec: model.NetworkSpec{Name: name, Driver: model.DriverOverlay, Ingress: ingress}}},
		state.AllocateNetwork{ID: nid, VNI: model.FirstVNI + model.VNI(third), Subnets: []model.Subnet{{Prefix: p, Gateway: p.Addr().Next()}}})
}

// service creates a service on a network, with one task on each of the nodes.
func (w *world) service(name, network string, third byte, port uint16, nodes ...string) {
	spec := model.ServiceSpec{
		Name: name, Replicas: uint32(len(nodes)), EndpointMode: model.EndpointDNSRR,
		Task:     model.TaskSpec{Command: []string{"run"}, Env: []string{"PASSWORD=hidden-env-" + name}},
		Networks: []model.NetworkAttachment{{Network: id[model.NetworkID](network)}},
	}
	var ports []model.PortSpec
	if port != 0 {
		ports = []model.PortSpec{{Target: 80, Published: port}}
		spec.Ports = ports
	}
	sid := id[model.ServiceID](name)
	var vips []model.VIP
	if port != 0 {
		spec.EndpointMode = model.EndpointVIP
		vips = []model.VIP{{Network: spec.Networks[0].Network, Addr: netip.AddrFrom4([4]byte{10, 0, third, 99})}}
	}
	w.do(state.CreateService{Service: model.Service{ID: sid, Spec: spec}},
		state.AllocateService{ID: sid, Version: 1, VIPs: vips, Ports: ports})
	for i, n := range nodes {
		tid := id[model.TaskID](fmt.Sprintf("%s.%d", name, i+1))
		addr := netip.AddrFrom4([4]byte{10, 0, third, byte(10 + i)})
		w.do(state.CreateTask{Task: model.Task{
			ID: tid, Service: sid, ServiceName: name, Slot: uint32(i + 1), Spec: spec.Task, SpecVersion: 1, Networks: spec.Networks, Desired: model.DesireRunning,
		}}, state.AllocateTask{Task: tid, Endpoints: []model.Endpoint{{
			ID: id[model.EndpointID](string(tid)), Network: id[model.NetworkID](network), Task: tid, Service: sid,
			MAC: model.MACFor(addr), Addrs: []netip.Prefix{netip.PrefixFrom(addr, 24)},
		}}}, state.AssignTask{Task: tid, Node: id[model.NodeID](n)})
	}
}

// show returns the names of the objects in a set.
func show(a model.AssignmentSet) string {
	var out []string
	add := func(what string, names []string) {
		slices.Sort(names)
		if len(names) > 0 {
			out = append(out, what+": "+strings.Join(names, " "))
		}
	}
	var nodes, networks, services, endpoints, tasks []string
	for n := range maps.Values(a.Nodes) {
		nodes = append(nodes, n.Name())
	}
	for n := range maps.Values(a.Networks) {
		networks = append(networks, n.Spec.Name)
	}
	for s := range maps.Values(a.Services) {
		services = append(services, s.Spec.Name)
	}
	for e := range maps.Values(a.Endpoints) {
		endpoints = append(endpoints, fmt.Sprintf("%s@%s", strings.Join(strings.SplitN(e.TaskName, ".", 3)[:2], "."), a.Nodes[e.Node].Name()))
	}
	for t := range maps.Values(a.Tasks) {
		tasks = append(tasks, fmt.Sprintf("%s.%d", t.ServiceName, t.Slot))
	}
	add("nodes", nodes)
	add("networks", networks)
	add("services", services)
	add("endpoints", endpoints)
	add("tasks", tasks)
	return strings.Join(out, "; ")
}

func TestAssignments(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	w.network("app", 1, false)
	w.network("db", 2, false)
	w.service("web", "app", 1, 0, "n1", "n2")
	w.service("store", "db", 2, 0, "n3")
	check := func(node, want string) {
		t.Helper()
		if got := show(Assignments(w.s, id[model.NodeID](node))); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", node, got, want)
		}
	}
	check("n1", "nodes: n1 n2 n3; networks: app; services: web; endpoints: web.1@n1 web.2@n2; tasks: web.1")
	check("n3", "nodes: n1 n2 n3; networks: db; services: store; endpoints: store.1@n3; tasks: store.1")
	const tables = "nodes: n1 n2 n3; networks: app db; services: store web; endpoints: store.1@n3 web.1@n1 web.2@n2"
	if got := show(Assignments(w.s, "")); got != tables {
		t.Errorf("the gossip tables are %s", got)
	}

	// With the routing mesh, every node takes part. So it needs the backends of published ports.
	w.network("ingress", 0, true)
	check("n3", "nodes: n1 n2 n3; networks: db ingress; services: store; endpoints: store.1@n3; tasks: store.1")
	w.service("shop", "app", 1, 8080)
	check("n3", "nodes: n1 n2 n3; networks: app db ingress; services: shop store web; endpoints: store.1@n3 web.1@n1 web.2@n2; tasks: store.1")
}

func TestAssignmentsHoldNoSecrets(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	w.network("app", 1, false)
	w.service("web", "app", 1, 0, "n1", "n1")
	w.service("other", "app", 1, 0) // on the same network, but without tasks on n1
	a := Assignments(w.s, id[model.NodeID]("n1"))
	b, err := proto.Marshal(wire.AssignmentSetToProto(a))
	if err != nil {
		t.Fatal(err)
	}
	for _, hidden := range []string{"hidden-token", "hidden-hash", "hidden-key", "hidden-env-other"} {
		if strings.Contains(string(b), hidden) {
			t.Errorf("%s is handed out", hidden)
		}
	}
	for _, wanted := range []string{"hidden-env-web", "gossip", "root"} {
		if !strings.Contains(string(b), wanted) {
			t.Errorf("%s is missing", wanted)
		}
	}
	if want := []string{"n1:4747"}; !slices.Equal(a.Cluster.Managers, want) {
		t.Errorf("managers %v, want %v", a.Cluster.Managers, want)
	}
	if a.Cluster.Epoch != 3 || a.Revision != w.s.Revision() || a.Self != id[model.NodeID]("n1") {
		t.Errorf("epoch %d, revision %d, self %s", a.Cluster.Epoch, a.Revision, a.Self)
	}
}

// A node that is down may have an outdated policy, so other nodes do not learn the way to the tasks that have one.
func TestLostTaskWithAPolicyIsUnreachable(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	n1, n2 := id[model.NodeID]("n1"), id[model.NodeID]("n2")
	w.network("app", 1, false)
	w.service("db", "app", 1, 0, "n1", "n2")
	w.do(state.CloseSession{Node: n2, Epoch: 1, Manager: n2}, state.MarkNodeDown{Node: n2, Since: time.Unix(1000, 0)})
	if got := len(Assignments(w.s, n1).Endpoints); got != 2 {
		t.Errorf("without a policy, n1 knows %d endpoints", got)
	}
	v, _ := w.s.ServiceByName("db")
	v.Spec.AllowFrom = []string{"db"}
	w.do(state.UpdateService{ID: v.ID, Spec: v.Spec})
	if other, own := len(Assignments(w.s, n1).Endpoints), len(Assignments(w.s, n2).Endpoints); other != 1 || own != 2 {
		t.Errorf("with a policy, n1 knows %d endpoints, and n2 %d", other, own)
	}
}

// Followers need it for the policies of that node's tasks. That of a node with a session would change all the time.
func TestTablesHaveTheAppliedRevisionOfALostNode(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	n1, n2 := id[model.NodeID]("n1"), id[model.NodeID]("n2")
	applied := w.s.Revision()
	for _, n := range []model.NodeID{n1, n2} {
		w.do(state.OpenSession{Node: n, Manager: n})
		is, _ := w.s.Node(n)
		w.do(state.Acknowledge{Node: n, Epoch: is.Epoch, Revision: applied})
	}
	lost, _ := w.s.Node(n2)
	w.do(state.CloseSession{Node: n2, Epoch: lost.Epoch, Manager: n2})
	if nodes := Assignments(w.s, "").Nodes; nodes[n1].Applied != 0 || nodes[n2].Applied != applied {
		t.Errorf("the tables have %d for n1, and %d instead of %d for n2", nodes[n1].Applied, nodes[n2].Applied, applied)
	}
	if got := Assignments(w.s, n1).Nodes[n2].Applied; got != 0 {
		t.Errorf("the set of n1 has %d for n2", got)
	}
}
