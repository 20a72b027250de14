package ingress

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// world has the input of the package's functions. Scripts and random tests fill it.
type world struct {
	set  model.AssignmentSet
	view gossip.View
}

func newWorld() *world {
	w := &world{set: model.EmptyAssignmentSet(), view: gossip.View{
		Endpoints: map[model.EndpointID]gossip.EndpointRow{}, Nodes: map[model.NodeID]gossip.Liveness{}}}
	for i, name := range []model.NetworkID{"ingress", "app", "db"} {
		w.set.Networks[name] = model.Network{ID: name, VNI: model.VNI(4096 + i), Spec: model.NetworkSpec{Name: string(name), Ingress: i == 0},
			Subnets: []model.Subnet{{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i), 0, 0}), 16)}}}
	}
	return w
}

func (w *world) node(i int) model.NodeID {
	id := model.NodeID(fmt.Sprintf("n%d", i))
	w.set.Nodes[id] = model.Node{ID: id, Index: uint16(i), Ingress: []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), 16)},
		Status: model.NodeStatus{State: model.NodeReady}}
	return id
}

func (w *world) service(id model.ServiceID, vips []model.VIP, ports ...model.PortSpec) {
	w.set.Services[id] = model.Service{ID: id, Ports: ports, VIPs: vips}
}

// task adds a running task. Its default route is on the network first.
func (w *world) task(id model.TaskID, s model.ServiceID, on int, addrs map[model.NetworkID]string, first model.NetworkID) {
	node := w.node(on)
	for network, addr := range addrs {
		p := netip.PrefixFrom(netip.MustParseAddr(addr), 16)
		ep := model.Endpoint{ID: model.EndpointID(string(id) + "." + string(network)), Network: network, Task: id, Service: s, Node: node,
			MAC: model.MACFor(p.Addr()), Addrs: []netip.Prefix{p}, DefaultRoute: network == first}
		w.set.Endpoints[ep.ID] = model.PeerEndpoint{Endpoint: ep, Desired: model.DesireRunning, State: model.TaskRunning}
	}
	if node == w.set.Self {
		w.set.Tasks[id] = model.Task{ID: id, Service: s, Node: node, Ports: w.set.Services[s].Ports, Desired: model.DesireRunning}
	}
}

// each changes all endpoints of a task.
func (w *world) each(id model.TaskID, f func(*model.PeerEndpoint)) {
	for key, ep := range w.set.Endpoints {
		if ep.Task == id {
			f(&ep)
			w.set.Endpoints[key] = ep
		}
	}
}

func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		w := newWorld()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			arg := func(key string) string {
				if !d.HasArg(key) {
					return ""
				}
				var v string
				d.ScanArgs(t, key, &v)
				return v
			}
			num := func(key string) (n int) { d.ScanArgs(t, key, &n); return n }
			switch d.Cmd {
			case "self":
				w.set.Self = w.node(num("node"))
			case "nodes":
				for i := range num("n") {
					w.node(i + 1)
				}
			case "service":
				var ports []model.PortSpec
				for _, text := range strings.Fields(strings.ReplaceAll(arg("ports"), "+", " ")) { // PUBLISHED:TARGET[/udp][/host]
					p := model.PortSpec{}
					f := strings.Split(text, "/")
					if _, err := fmt.Sscanf(f[0], "%d:%d", &p.Published, &p.Target); err != nil {
						t.Fatal(err)
					}
					if slices.Contains(f, "udp") {
						p.Protocol = model.UDP
					}
					if slices.Contains(f, "host") {
						p.Mode = model.PublishHost
					}
					ports = append(ports, p)
				}
				var vips []model.VIP
				for _, n := range []model.NetworkID{"app", "db"} {
					if v := arg(string(n)); v != "" {
						vips = append(vips, model.VIP{Network: n, Addr: netip.MustParseAddr(v)})
					}
				}
				w.service(model.ServiceID(arg("id")), vips, ports...)
			case "removing":
				s := w.set.Services[model.ServiceID(arg("id"))]
				s.Removing = true
				w.set.Services[s.ID] = s
			case "task":
				addrs := map[model.NetworkID]string{}
				first := model.NetworkID("")
				for _, n := range []model.NetworkID{"app", "db", "ingress"} {
					if v := arg(string(n)); v != "" {
						addrs[n] = v
						if first == "" {
							first = n
						}
					}
				}
				w.task(model.TaskID(arg("id")), model.ServiceID(arg("service")), num("node"), addrs, first)
			case "desire":
				w.each(model.TaskID(arg("id")), func(ep *model.PeerEndpoint) {
					for s := model.DesireReady; s <= model.DesireRemove; s++ {
						if s.String() == arg("state") {
							ep.Desired = s
						}
					}
				})
			case "state":
				w.each(model.TaskID(arg("id")), func(ep *model.PeerEndpoint) {
					s, err := model.ParseTaskState(arg("state"))
					if err != nil {
						t.Fatal(err)
					}
					ep.State = s
				})
			case "dead":
				w.view.Nodes[model.NodeID("n"+arg("node"))] = gossip.Dead
			case "alive":
				delete(w.view.Nodes, model.NodeID("n"+arg("node")))
			case "mesh":
				return ComputeMesh(w.set, w.view).String()
			case "vips":
				return ComputeVIPs(w.set, w.view)[model.TaskID(arg("task"))].String()
			default:
				return "unknown command"
			}
			return ""
		})
	})
}

// random generates a world with some services and tasks.
func random(t *rapid.T) *world {
	w := newWorld()
	nodes := rapid.IntRange(1, 4).Draw(t, "nodes")
	for i := range nodes {
		w.node(i + 1)
	}
	w.set.Self = "n1"
	services := rapid.IntRange(0, 4).Draw(t, "services")
	for s := range services {
		var ports []model.PortSpec
		for range rapid.IntRange(0, 2).Draw(t, "ports") {
			ports = append(ports, model.PortSpec{
				Published: rapid.Uint16Range(80, 83).Draw(t, "published"), Target: rapid.Uint16Range(1, 3).Draw(t, "target"),
				Protocol: model.Protocol(rapid.IntRange(0, 1).Draw(t, "proto")), Mode: model.PublishMode(rapid.IntRange(0, 1).Draw(t, "mode"))})
		}
		vips := []model.VIP{{Network: "app", Addr: netip.AddrFrom4([4]byte{10, 1, 200, byte(s)})}}
		w.service(model.ServiceID(fmt.Sprintf("s%d", s)), vips, ports...)
		for i := range rapid.IntRange(0, 4).Draw(t, "tasks") {
			id := model.TaskID(fmt.Sprintf("s%d.%d", s, i))
			w.task(id, model.ServiceID(fmt.Sprintf("s%d", s)), rapid.IntRange(1, nodes).Draw(t, "on"),
				map[model.NetworkID]string{"app": fmt.Sprintf("10.1.%d.%d", s, i+1)}, "app")
			w.each(id, func(ep *model.PeerEndpoint) {
				ep.Desired = model.DesiredState(rapid.IntRange(0, 4).Draw(t, "desired"))
				ep.State = model.TaskState(rapid.IntRange(int(model.TaskAssigned), int(model.TaskFailed)).Draw(t, "state"))
				if rapid.Bool().Draw(t, "row") {
					w.view.Endpoints[ep.ID] = gossip.EndpointRow{Network: ep.Network, Owner: ep.Node, State: gossip.EndpointState(rapid.IntRange(0, 3).Draw(t, "gossip"))}
				}
			})
		}
	}
	for i := range nodes {
		w.view.Nodes[model.NodeID(fmt.Sprintf("n%d", i+1))] = gossip.Liveness(rapid.IntRange(0, 3).Draw(t, "liveness"))
	}
	return w
}

func TestMeshProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := random(t)
		m := ComputeMesh(w.set, w.view)
		if again := ComputeMesh(w.set, w.view).String(); m.String() != again {
			t.Fatalf("two runs differ:\n%s\n%s", m, again)
		}
		where := map[netip.Addr]Task{}
		for i, task := range m.Tasks {
			where[task.Addr] = task
			if i > 0 && !m.Tasks[i-1].Addr.Less(task.Addr) {
				t.Fatalf("tasks are out of order:\n%s", m)
			}
		}
		seen := map[string]bool{}
		for _, p := range m.Ports {
			key := fmt.Sprint(p.Protocol, p.Published, p.HostIP)
			if seen[key] {
				t.Fatalf("port twice: %s", p)
			}
			seen[key] = true
			for i, b := range p.Backends {
				if i > 0 && p.Backends[i-1].Addr.Compare(b.Addr) > 0 {
					t.Fatalf("backends are out of order: %s", p)
				}
				if p.Mode == model.PublishHost && b.Node != m.Node {
					t.Fatalf("a host-mode port leads to another node: %s", p)
				}
				// Only a port in host mode leads to a stopping task.
				if task, ok := where[b.Addr]; !ok || task.Node != b.Node || task.Lost && p.Mode != model.PublishHost {
					t.Fatalf("backend %s has no way: %+v", b.Addr, task)
				}
			}
		}
		for id, s := range w.set.Services { // a port exists even without backends
			for _, p := range s.IngressPorts() {
				if !seen[fmt.Sprint(p.Protocol, p.Published, p.HostIP)] {
					t.Fatalf("port %s of %s is gone", p, id)
				}
			}
		}
	})
}

func TestVIPProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := random(t)
		for task, vips := range ComputeVIPs(w.set, w.view) {
			if w.set.Tasks[task].Node != w.set.Self {
				t.Fatalf("%s is no task of this node", task)
			}
			for _, v := range vips {
				all := slices.Concat(v.Backends, v.Draining, v.Lost)
				slices.SortFunc(all, netip.Addr.Compare)
				if len(slices.Compact(slices.Clone(all))) != len(all) {
					t.Fatalf("an address is two things: %s", vips)
				}
				for _, a := range all {
					if !slices.ContainsFunc(slices.Collect(maps.Values(w.set.Endpoints)), func(ep model.PeerEndpoint) bool {
						return ep.Service == v.Service && ep.Addr(false) == a && !ep.State.Terminal()
					}) {
						t.Fatalf("%s is none of %s", a, v.Service)
					}
				}
			}
		}
	})
}

// A port in ingress mode has the families of the ingress network, on every node. A port in host mode has all families
// of its task.
func TestMeshFamilies(t *testing.T) {
	for _, carried := range []bool{true, false} {
		w := newWorld()
		w.set.Self = w.node(1)
		if carried {
			n := w.set.Networks["ingress"]
			n.Subnets = append(n.Subnets, model.Subnet{Prefix: netip.MustParsePrefix("fd00::/64")})
			w.set.Networks["ingress"] = n
		}
		w.service("mesh", nil, model.PortSpec{Published: 80, Target: 80})
		w.service("host", nil, model.PortSpec{Published: 81, Target: 80, Mode: model.PublishHost})
		for id, service := range map[model.TaskID]model.ServiceID{"here": "mesh", "there": "mesh", "own": "host"} {
			on := 1
			if id == "there" {
				on = 2
			}
			w.task(id, service, on, map[model.NetworkID]string{"app": "10.1.0." + fmt.Sprint(len(id))}, "app")
			w.each(id, func(ep *model.PeerEndpoint) {
				ep.Addrs = append(slices.Clone(ep.Addrs), netip.MustParsePrefix("fd01::"+fmt.Sprint(len(id))+"/64"))
			})
		}
		six := map[uint16]int{}
		for _, p := range ComputeMesh(w.set, w.view).Ports {
			for _, b := range p.Backends {
				if b.Addr.Is6() {
					six[p.Published]++
				}
			}
		}
		if want := map[bool]int{true: 2, false: 0}[carried]; six[80] != want || six[81] != 1 {
			t.Errorf("ingress network with IPv6 %v: %v IPv6 backends, want %d on port 80 and 1 on port 81", carried, six, want)
		}
	}
}

// A given-up client needs the old task, while the clients of a published port are better off with its successor.
func TestPortsHaveTheirOwnPreference(t *testing.T) {
	for byPorts, want := range map[bool]string{false: "10.1.0.2", true: "10.1.0.1"} {
		w := newWorld()
		w.set.Self = w.node(1)
		w.service("web", nil, model.PortSpec{Published: 80, Target: 80})
		w.task("old", "web", 1, map[model.NetworkID]string{"app": "10.1.0.1"}, "app")
		w.task("new", "web", 2, map[model.NetworkID]string{"app": "10.1.0.2"}, "app")
		w.each("old", func(ep *model.PeerEndpoint) { ep.GivenUp, ep.Preferred, ep.PreferredByPorts = true, true, byPorts })
		for id, ep := range w.set.Endpoints {
			w.view.Endpoints[id] = gossip.EndpointRow{Owner: ep.Node, State: gossip.EndpointReady}
		}
		if got := ComputeMesh(w.set, w.view).Ports[0].Backends; len(got) != 1 || got[0].Addr.String() != want {
			t.Errorf("preferred by ports %t: the backends are %v, want %s", byPorts, got, want)
		}
	}
}
