package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestE2EDashboardLarge shows 100 nodes and 2,000 tasks in at most 150 KB. A lab of that size needs too many
// processors, so a stand-in answers for the managers.
func TestE2EDashboardLarge(t *testing.T) {
	slow(t, 20)
	c, b := loneBrowser(t)
	managers := newLargeCluster()
	url := c.dashboardOf(managers)

	b.open(url)
	b.await(`$$(".node").length == 100 && $$(".task").length == 2000`)
	size := c.loopbackBytes("n1")
	if t.Logf("%d bytes, with requests and TCP headers", size); size > 150_000 {
		t.Error("the page is too large")
	}
	b.open(url)
	b.logFirstContent()
	b.shows("#problems", "node host-42 .* disconnected")
	b.shows(".node", "^host-42")
	b.screen(1360, 1400, "light")
	b.picture("large")

	managers.events <- &pb.Event{Kind: "task", Action: "remove", Id: managers.tasks.Tasks[0].GetId()}
	t.Log("a change is shown after", b.await(`$$(".task").length == 1999`))
	b.press("/", "10.1.7.200")
	t.Log("a search takes", b.shows("#nodes", "1 of 100 host-91 .* shop-20.91$"))
	b.stayedAt(url)
}

// loopbackBytes returns the number of bytes that have passed a node's loopback interface.
func (c cluster) loopbackBytes(node string) (n int) {
	r, err := c.Run(c.t.Context(), node, "cat", "/proc/net/dev")
	if _, counters, _ := strings.Cut(r.Stdout, " lo:"); err == nil {
		_, err = fmt.Sscan(counters, &n)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

func newLargeCluster() *fakeManagers {
	c := &fakeManagers{events: make(chan *pb.Event, 1)}
	for i := range byte(100) {
		n := swarmnet.Node{ID: swarmnet.NodeID(swarmnet.NewID()), Status: swarmnet.NodeStatus{State: swarmnet.NodeReady}}
		n.Description.Hostname, n.Description.VTEP = fmt.Sprint("host-", i+1), netip.AddrFrom4([4]byte{192, 0, 2, i + 1})
		if i < 5 {
			n.Spec.Role = swarmnet.RoleManager
			c.nodes.Managers = append(c.nodes.Managers,
				&pb.ManagerStatus{Node: string(n.ID), Leader: i == 0, Reachable: true})
		}
		if i == 41 {
			n.Status.State = swarmnet.NodeDisconnected
			c.diagnosis.findings.Store(&pb.DoctorResponse{Findings: []*pb.Finding{{
				Kind: "node", Id: string(n.ID), Check: "session", Verdict: "wrong", Found: "it is disconnected",
			}}})
		}
		c.nodes.Nodes = append(c.nodes.Nodes, wire.NodeToProto(n))
	}
	network := swarmnet.Network{ID: swarmnet.NetworkID(swarmnet.NewID()), Spec: swarmnet.NetworkSpec{Name: "app"},
		VNI: 4097, Subnets: []swarmnet.Subnet{{Prefix: netip.MustParsePrefix("10.1.0.0/20")}}}
	c.networks.Networks = append(c.networks.Networks, wire.NetworkToProto(network))
	addr := netip.MustParseAddr("10.1.0.1")
	for i := range uint16(20) {
		s := swarmnet.Service{ID: swarmnet.ServiceID(swarmnet.NewID())}
		s.Ports = []swarmnet.PortSpec{{Published: 8001 + i, Target: 80}}
		s.Spec.Name, s.Spec.Networks = fmt.Sprint("shop-", i+1), []swarmnet.NetworkAttachment{{Network: network.ID}}
		m := wire.ServiceToProto(s)
		m.Status = wire.ServiceStatusToProto(swarmnet.ServiceStatus{Running: 100, Desired: 100})
		c.services.Services = append(c.services.Services, m)
		for slot, n := range c.nodes.Nodes {
			id, since := swarmnet.TaskID(swarmnet.NewID()), time.Now().Add(-time.Duration(len(c.tasks.Tasks))*time.Minute)
			addr = addr.Next()
			c.tasks.Tasks = append(c.tasks.Tasks, wire.TaskToProto(swarmnet.Task{
				ID: id, Service: s.ID, ServiceName: s.Spec.Name, Slot: uint32(slot + 1), Node: swarmnet.NodeID(n.GetId()),
				Desired: swarmnet.DesireRunning, Status: swarmnet.TaskStatus{State: swarmnet.TaskRunning, At: since},
			}))
			c.tasks.Endpoints = append(c.tasks.Endpoints, wire.EndpointToProto(swarmnet.Endpoint{
				ID: swarmnet.EndpointID(id), Task: id, Network: network.ID, Addrs: []netip.Prefix{netip.PrefixFrom(addr, 20)},
			}))
		}
	}
	return c
}
