package changes_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// world has the assignments and the gossip view of node n0.
type world struct {
	*rand.Rand
	set  model.AssignmentSet
	view gossip.View
}

func newWorld(seed uint64, nodes int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), set: model.EmptyAssignmentSet()}
	w.view.Endpoints, w.view.Nodes = map[model.EndpointID]gossip.EndpointRow{}, map[model.NodeID]gossip.Liveness{}
	w.set.Self, w.set.TablesRevision = nodeID(0), 1 // so that it may have given-up endpoints
	for i := range nodes {
		n := model.Node{ID: nodeID(i), Index: uint16(i + 1), Ingress: []netip.Prefix{address(255, i+1)}}
		n.Description.VTEP, n.Status.State = address(254, i+1).Addr(), model.NodeReady
		w.set.Nodes[n.ID], w.view.Nodes[n.ID] = n, gossip.Alive
	}
	ingress := network(255)
	ingress.Spec.Ingress = true
	w.set.Networks[ingress.ID] = ingress
	return w
}

func nodeID(i int) model.NodeID       { return model.NodeID(fmt.Sprint("n", i)) }
func networkID(i int) model.NetworkID { return model.NetworkID(fmt.Sprint("net", i)) }
func serviceID(i int) model.ServiceID { return model.ServiceID(fmt.Sprint("s", i)) }

func address(network, host int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(network), byte(host >> 8), byte(host)}), 16)
}

func network(i int) model.Network {
	n := model.Network{ID: networkID(i), VNI: model.VNI(5000 + i)}
	n.Spec.Name, n.Spec.Driver = string(n.ID), model.DriverOverlay
	n.Subnets = []model.Subnet{{Prefix: address(i, 0), Gateway: address(i, 60000).Addr()}}
	return n
}

// service returns a service with a port on some networks.
func service(i int, networks ...int) model.Service {
	s := model.Service{ID: serviceID(i), Ports: []model.PortSpec{{Published: uint16(8000 + i), Target: 80}}}
	s.Spec.Name = string(s.ID)
	for _, n := range networks {
		s.Spec.Networks = append(s.Spec.Networks, model.NetworkAttachment{Network: networkID(n)})
		s.VIPs = append(s.VIPs, model.VIP{Network: networkID(n), Addr: address(n, 50000+i).Addr()})
	}
	return s
}

// endpoint returns the endpoint of the running task number i on a network.
func endpoint(i, network int, s model.ServiceID, node model.NodeID) model.PeerEndpoint {
	name, addr := fmt.Sprint("t", i), address(network, i+1)
	ep := model.PeerEndpoint{TaskName: "name-" + name, Desired: model.DesireRunning, State: model.TaskRunning}
	ep.Endpoint = model.Endpoint{
		ID: model.EndpointID(fmt.Sprint(name, ".", network)), Network: networkID(network),
		Task: model.TaskID(name), Service: s, Node: node, MAC: model.MACFor(addr.Addr()),
		Addrs: []netip.Prefix{addr}, DefaultRoute: true,
	}
	return ep
}

// add adds an endpoint, and its task if that is on this node.
func (w *world) add(ep model.PeerEndpoint) {
	w.set.Endpoints[ep.ID] = ep
	if ep.Node != w.set.Self {
		return
	}
	t := w.set.Tasks[ep.Task]
	t.ID, t.Service, t.Node, t.Desired, t.Status.State = ep.Task, ep.Service, ep.Node, ep.Desired, ep.State
	t.Networks = append(t.Networks, model.NetworkAttachment{Network: ep.Network})
	t.Ports = w.set.Services[ep.Service].Ports
	w.set.Tasks[t.ID] = t
}

// next returns a copy that may be changed.
func (w world) next() *world {
	s, v := &w.set, &w.view
	s.Nodes, s.Networks, s.Services = maps.Clone(s.Nodes), maps.Clone(s.Networks), maps.Clone(s.Services)
	s.Endpoints, s.Tasks = maps.Clone(s.Endpoints), maps.Clone(s.Tasks)
	v.Endpoints, v.Nodes = maps.Clone(v.Endpoints), maps.Clone(v.Nodes)
	s.Revision++
	return &w
}

// Sizes of a random world.
const someNodes, someNetworks, someServices, someTasks = 4, 3, 3, 18

// usually returns the first value in half of all calls, and otherwise any.
func usually[T any](w *world, list ...T) T { return list[w.IntN(2)*w.IntN(len(list))] }

// change makes a random change.
func (w *world) change() {
	id := nodeID(w.IntN(someNodes))
	node := w.set.Nodes[id]
	switch kind := w.IntN(26); kind {
	case 25:
		w.view.Answering = map[model.NodeID]bool{id: true}
	case 24:
		node.Spec.Labels = usually(w, map[string]string{"zone": "a"}, map[string]string{"zone": "b"}, nil)
	case 23:
		w.labelService(serviceID(w.IntN(someServices)))
	case 0:
		w.changeService(w.IntN(someServices))
	case 1, 2:
		w.changeNetwork(w.IntN(someNetworks))
	case 3:
		node.Status.State = usually(w, model.NodeReady, model.NodeDown, model.NodeDisconnected)
	case 4:
		w.view.Nodes[id] = usually(w, gossip.Alive, gossip.Dead, gossip.CutOff, gossip.Suspect)
	case 5:
		w.view.Unreached = map[gossip.Way]bool{{Node: id}: w.IntN(2) == 0}
	case 6:
		node.Description.UnderlayMTU, node.Epoch = usually(w, 0, 1400), w.Uint64()
	case 7, 8, 9:
		ep := w.set.Endpoints[endpoint(w.IntN(someTasks), w.IntN(someNetworks), "", "").ID]
		w.view.Endpoints[ep.ID] = gossip.EndpointRow{Owner: ep.Node, State: gossip.EndpointState(w.IntN(5))}
	default:
		w.changeTask(w.IntN(someTasks))
	}
	w.set.Nodes[id] = node
}

func (w *world) changeNetwork(i int) {
	n := network(i)
	n.Spec.Internal = w.IntN(4) == 0
	if w.IntN(4) == 0 {
		n.Spec.Driver, n.VNI = model.DriverBridge, model.FirstLocalSwitch+n.VNI
	}
	n.Spec.Multicast = !n.VNI.Local() && w.IntN(2) == 0
	if !n.VNI.Local() && w.IntN(2) == 0 {
		n.Subnets = append(n.Subnets, model.Subnet{Prefix: address(100+i, 0), Gateway: address(100+i, 1).Addr()})
	}
	w.set.Networks[n.ID] = n
	if w.IntN(3) == 0 {
		delete(w.set.Networks, n.ID)
	}
}

func (w *world) changeService(i int) {
	s := service(i, w.Perm(someNetworks)[:1+w.IntN(2)]...)
	s.Spec.EndpointMode = usually(w, model.EndpointVIP, model.EndpointDNSRR)
	s.Spec.Networks[0].Aliases = usually(w, nil, []string{"cache"}, []string{"s0"})
	s.Spec.AllowFrom = usually(w, nil, []string{"s1"})
	s.Spec.AllowTo = usually(w, nil, []string{"none"})
	s.Spec.Affinity, s.Spec.Balance = model.Affinity(w.IntN(2)), model.Balance(w.IntN(2))
	s.Spec.Prefer = usually(w, []string{"local", "node.labels.zone"}, nil)
	s.Spec.DrainDelay = usually(w, 0, time.Second)
	s.Removing = w.IntN(8) == 0
	p := &s.Ports[0]
	p.Published, p.Target = usually(w, p.Published, 8000), usually[uint16](w, 80, 81)
	p.Mode = usually(w, model.PublishIngress, model.PublishHost)
	w.set.Services[s.ID] = s
	if w.IntN(8) == 0 {
		delete(w.set.Services, s.ID)
	}
}

// labelService changes a label, and sometimes also a setting that the ports depend on.
func (w *world) labelService(id model.ServiceID) {
	s, ok := w.set.Services[id]
	if !ok {
		return
	}
	s.SpecVersion++
	s.Spec.Labels = map[string]string{"round": fmt.Sprint(s.SpecVersion)}
	s.Spec.Affinity = usually(w, s.Spec.Affinity, model.Affinity(w.IntN(2)))
	s.Ports = slices.Clone(s.Ports)
	s.Ports[0].Target = usually(w, s.Ports[0].Target, 82)
	if usually(w, false, true) { // often the port of another service, or one that another has retired, too
		s.Retired = []model.PortSpec{{Published: usually(w, uint16(8000), 8001), Target: 83}}
	}
	w.set.Services[id] = s
}

// changeTask replaces a task. Some are sandboxes, which may have joined a service on their first network.
func (w *world) changeTask(i int) {
	s, id := serviceID(i%someServices), endpoint(i, 0, "", "").Task
	sandbox := i < 3
	delete(w.set.Tasks, id)
	maps.DeleteFunc(w.set.Endpoints, func(_ model.EndpointID, ep model.PeerEndpoint) bool {
		return ep.Task == id
	})
	if sandbox {
		s = usually(w, "", s)
	}
	node, route := nodeID(w.IntN(someNodes)), usually(w, 0, 1)
	desired := usually(w,
		model.DesireRunning, model.DesireReady, model.DesireDraining, model.DesireShutdown)
	state := usually(w, model.TaskRunning, model.TaskStarting, model.TaskComplete)
	for k := range usually(w, 1, 0, 2) {
		ep := endpoint(i, (i+k)%someNetworks, s, node)
		ep.Desired, ep.State, ep.DefaultRoute = desired, state, k == route
		ep.LacksSidecar, ep.GivenUp = usually(w, false, true), usually(w, false, true)
		ep.Hostname = usually(w, "", "host", "HOST")
		ep.Aliases = usually(w, nil, nil, []string{"cache"}, []string{"own"})
		ep.TaskName = usually(w, ep.TaskName, ep.TaskName, "twin")
		if sandbox && k > 0 {
			ep.Service = ""
		}
		w.add(ep)
	}
	if t, here := w.set.Tasks[id]; here && sandbox {
		t.Service, t.Member = "", s
		port := usually(w, uint16(9000+i), 8000)
		hostIP := usually(w, netip.Addr{}, netip.IPv6Loopback())
		t.Ports = []model.PortSpec{{Published: port, Target: 80, Mode: model.PublishHost, HostIP: hostIP}}
		w.set.Tasks[id] = t
	}
}
