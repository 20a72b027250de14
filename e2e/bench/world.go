package main

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// Parameters of a world. The node under test is the first of worldNodes.
const (
	worldNodes = 10
	appVNI     = 4097
	firstPort  = 10000 // one port for each service, from here on
	targetPort = 80
)

var (
	appPrefix     = netip.MustParsePrefix("10.0.0.0/15")
	ingressPrefix = netip.MustParsePrefix("10.255.0.0/16")
	hostAddr      = netip.MustParseAddr("192.0.2.1")
	clientAddr    = netip.MustParseAddr("192.0.2.100")
)

// world has the assignments and the gossip view of a node.
type world struct {
	set  model.AssignmentSet
	view gossip.View
	next uint32 // next address within appPrefix
}

// newWorld returns a world with services and the given number of tasks each. They are on one network, and each
// service has a virtual address and a published port. The first task is on the first node, and all others are on the
// other nodes.
func newWorld(services, tasks int) *world {
	w := &world{set: model.EmptyAssignmentSet(), next: 2, view: gossip.View{
		Endpoints: map[model.EndpointID]gossip.EndpointRow{}, Nodes: map[model.NodeID]gossip.Liveness{},
	}}
	w.set.Revision, w.set.Self = 1, "node1"
	w.set.Cluster = model.ClusterView{ID: "bench", DataPathPort: model.DefaultDataPathPort}
	for i := 1; i <= worldNodes; i++ {
		id := model.NodeID(fmt.Sprintf("node%d", i))
		under := nth(netip.PrefixFrom(hostAddr, 24), uint32(i))
		w.view.Nodes[id] = gossip.Alive
		w.set.Nodes[id] = model.Node{
			ID: id, Index: uint16(i), Description: model.NodeDescription{Hostname: string(id), VTEP: under, UnderlayMTU: 1500},
			Status: model.NodeStatus{State: model.NodeReady}, Ingress: []netip.Prefix{netip.PrefixFrom(nth(ingressPrefix, uint32(i)), 16)},
		}
	}
	w.network("ingress", 4096, ingressPrefix, true)
	w.network("app", appVNI, appPrefix, false)
	for s := range services {
		id := w.service(s)
		for t := range tasks {
			w.task(id, t, 2+(s*tasks+t)%(worldNodes-1))
		}
	}
	if services > 0 {
		w.move("service0.1", "node1")
	}
	return w
}

func (w *world) network(id model.NetworkID, vni model.VNI, p netip.Prefix, ingress bool) {
	sub := model.Subnet{Prefix: p}
	if !ingress {
		sub.Gateway = nth(p, 1)
	}
	w.set.Networks[id] = model.Network{
		ID: id, VNI: vni, Spec: model.NetworkSpec{Name: string(id), Driver: model.DriverOverlay, Ingress: ingress}, Subnets: []model.Subnet{sub},
	}
}

func (w *world) service(i int) model.ServiceID {
	id := model.ServiceID(fmt.Sprintf("service%d", i))
	w.set.Services[id] = model.Service{
		ID: id, Spec: model.ServiceSpec{Name: string(id), Networks: []model.NetworkAttachment{{Network: "app"}}},
		Ports: []model.PortSpec{{Published: uint16(firstPort + i), Target: targetPort}},
		VIPs:  []model.VIP{{Network: "app", Addr: w.address()}},
	}
	return id
}

func (w *world) address() netip.Addr {
	w.next++
	return nth(appPrefix, w.next)
}

// task adds a task, and a gossip row that says that it accepts connections.
func (w *world) task(s model.ServiceID, slot, on int) model.EndpointID {
	name, node := fmt.Sprintf("%s.%d", s, slot+1), model.NodeID(fmt.Sprintf("node%d", on))
	addr := w.address()
	id := model.EndpointID(name)
	w.set.Endpoints[id] = model.PeerEndpoint{
		Endpoint: model.Endpoint{
			ID: id, Network: "app", Task: model.TaskID(name), Service: s, Node: node, MAC: model.MACFor(addr),
			Addrs: []netip.Prefix{netip.PrefixFrom(addr, appPrefix.Bits())}, DefaultRoute: true,
		},
		TaskName: name, Slot: uint32(slot + 1), Desired: model.DesireRunning, State: model.TaskRunning,
	}
	w.view.Endpoints[id] = gossip.EndpointRow{Network: "app", Owner: node, State: gossip.EndpointReady}
	return id
}

// loose adds an endpoint of a sandbox on another node that belongs to no service.
func (w *world) loose(i int) {
	id := w.task("", i, 2+i%(worldNodes-1))
	ep := w.set.Endpoints[id]
	ep.TaskName = ""
	w.set.Endpoints[id] = ep
	w.set.Revision++
}

// move moves a task to a node. The first node also gets the task itself.
func (w *world) move(id model.EndpointID, node model.NodeID) {
	ep := w.set.Endpoints[id]
	ep.Node = node
	w.set.Endpoints[id] = ep
	w.view.Endpoints[id] = gossip.EndpointRow{Network: ep.Network, Owner: node, State: gossip.EndpointReady}
	if node == w.set.Self {
		w.set.Tasks[ep.Task] = w.taskOf(ep)
	}
}

// as returns the assignments of another node.
func (w *world) as(self model.NodeID) model.AssignmentSet {
	set := w.set
	set.Self, set.Tasks = self, map[model.TaskID]model.Task{}
	for _, ep := range set.Endpoints {
		if ep.Node == self {
			set.Tasks[ep.Task] = w.taskOf(ep)
		}
	}
	return set
}

func (w *world) taskOf(ep model.PeerEndpoint) model.Task {
	return model.Task{
		ID: ep.Task, Service: ep.Service, ServiceName: string(ep.Service), Slot: ep.Slot, Node: ep.Node, Ports: w.set.Services[ep.Service].Ports,
		Networks: []model.NetworkAttachment{{Network: ep.Network}}, Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning},
	}
}

// own copies the tables before a change, because earlier copies must not change.
func (w *world) own() {
	w.set.Endpoints, w.view.Endpoints = maps.Clone(w.set.Endpoints), maps.Clone(w.view.Endpoints)
}

// replace replaces a task by one with another address, like an update. Earlier copies of the tables do not change.
func (w *world) replace(s model.ServiceID, slot, on int) {
	w.own()
	w.task(s, slot, on)
	w.set.Revision++
}

// nth returns the address at offset n of a prefix.
func nth(p netip.Prefix, n uint32) netip.Addr {
	b := p.Masked().Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+n)
	return netip.AddrFrom4(b)
}
