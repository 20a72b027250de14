package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// TestE2EDashboardLarge shows 100 nodes and 2,000 tasks in at most 150 KB. A lab of that size needs too many
// processors, so a stand-in answers for the managers.
func TestE2EDashboardLarge(t *testing.T) {
	slow(t)
	c, b := loneBrowser(t)
	managers := newLargeCluster()
	managers.addEvidence()
	url := c.dashboardOf(managers)

	b.open(url)
	b.await(`$$(".node").length == 100 && $$(".task").length == 2000`)
	size := c.loopbackBytes("n1")
	t.Logf("%d bytes, with requests and TCP headers", size)
	if size > 150_000 {
		t.Error("the page is too large")
	}
	b.open(url)
	b.logFirstContent()
	b.shows("#problems", "node host-42 .* disconnected")
	b.shows(".node", "^host-42")
	b.shows("#nodes", "host-43 faulty .* disk: /var/lib/swarmnet has 12 MB free CPU 42% Mem 25% Disk 100%")
	b.shows("#services", "shop-1 .* ≥ 99% ≥ 990 MB")
	b.shows("#expiry", "the certificate of ci")
	managers.sendMoveAndCrashLoop()
	b.shows("#events", `^Events \S+ task shop-1.100 failed on host-1 exit status 1 latest of several since \S+ `+
		`\S+ task shop-1.1 failed on host-1 out of memory \S+ volume pgdata moved from host-1 to host-2$`)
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
	c := &fakeManagers{events: make(chan *pb.Event, 1), history: make(chan *pb.Event, loopFailures+1)}
	for i := range byte(100) {
		n := model.Node{ID: model.NodeID(model.NewID()), Status: model.NodeStatus{State: model.NodeReady}}
		n.Description.Hostname, n.Description.VTEP = fmt.Sprint("host-", i+1), netip.AddrFrom4([4]byte{192, 0, 2, i + 1})
		if i < 5 {
			n.Spec.Role = model.RoleManager
			c.nodes.Managers = append(c.nodes.Managers,
				&pb.ManagerStatus{Node: string(n.ID), Leader: i == 0, Reachable: true})
		}
		if i == 41 {
			n.Status.State = model.NodeDisconnected
			c.diagnosis.findings.Store(&pb.DoctorResponse{Findings: []*pb.Finding{{
				Kind: "node", Id: string(n.ID), Check: "session", Verdict: "wrong", Found: "it is disconnected",
			}}})
		}
		c.nodes.Nodes = append(c.nodes.Nodes, wire.NodeToProto(n))
	}
	network := model.Network{ID: model.NetworkID(model.NewID()), Spec: model.NetworkSpec{Name: "app"},
		VNI: 4097, Subnets: []model.Subnet{{Prefix: netip.MustParsePrefix("10.1.0.0/20")}}}
	c.networks.Networks = append(c.networks.Networks, wire.NetworkToProto(network))
	addr := netip.MustParseAddr("10.1.0.1")
	for i := range uint16(20) {
		s := model.Service{ID: model.ServiceID(model.NewID())}
		s.Ports = []model.PortSpec{{Published: 8001 + i, Target: 80}}
		s.Spec.Name, s.Spec.Networks = fmt.Sprint("shop-", i+1), []model.NetworkAttachment{{Network: network.ID}}
		s.Spec.Task.Container = &model.Container{Image: "registry.example.com/shop/frontend:1.24"}
		m := wire.ServiceToProto(s)
		m.Status = convergedWith(100)
		c.services.Services = append(c.services.Services, m)
		for slot, n := range c.nodes.Nodes {
			id, since := model.TaskID(model.NewID()), time.Now().Add(-time.Duration(len(c.tasks.Tasks))*time.Minute)
			addr = addr.Next()
			c.tasks.Tasks = append(c.tasks.Tasks, wire.TaskToProto(model.Task{
				ID: id, Service: s.ID, ServiceName: s.Spec.Name, Slot: uint32(slot + 1), Node: model.NodeID(n.GetId()),
				Desired: model.DesireRunning, Status: model.TaskStatus{State: model.TaskRunning, At: since},
			}))
			c.tasks.Endpoints = append(c.tasks.Endpoints, wire.EndpointToProto(model.Endpoint{
				ID: model.EndpointID(id), Task: id, Network: network.ID, Addrs: []netip.Prefix{netip.PrefixFrom(addr, 20)},
			}))
		}
	}
	return c
}

// addEvidence gives a large cluster its usage, a full disk, and a certificate that expires.
func (c *fakeManagers) addEvidence() {
	usage := &pb.ListUsageResponse{}
	for i, n := range c.nodes.Nodes {
		usage.Nodes = append(usage.Nodes, &pb.NodeUsage{
			Node: n.GetId(), Cpus: 4, MilliCpus: uint64(40 * i), Memory: 2e9, MemoryTotal: 8e9,
			Disks: []*pb.FileSystemUsage{{Dir: "/var/lib/swarmnet", Used: 3e10, Size: 1e11}},
		})
		for _, s := range c.services.Services {
			u := &pb.ServiceUsage{Service: s.GetId(), Tasks: 1, MilliCpus: 10, Memory: 1e7}
			usage.Nodes[i].Services = append(usage.Nodes[i].Services, u)
		}
	}
	usage.Nodes[41] = &pb.NodeUsage{Node: c.nodes.Nodes[41].GetId(), Error: "the node is disconnected"}
	usage.Nodes[42].Disks[0].Used = 1e11
	c.diagnosis.usage.Store(usage)

	const why = "/var/lib/swarmnet has 12 MB free"
	full, found := c.nodes.Nodes[42], c.diagnosis.findings.Load()
	full.Failures = []*pb.PartFailure{{Part: "disk", Why: why}}
	found.Findings = append(found.Findings,
		&pb.Finding{Kind: "node", Id: full.GetId(), Check: "disk", Verdict: "wrong", Found: why},
		&pb.Finding{Kind: "cluster", Check: "admin-cert", Verdict: "note", Found: "the certificate of ci expires soon"})
}

const loopFailures = 2500

func (c *fakeManagers) sendMoveAndCrashLoop() {
	c.history <- &pb.Event{
		Kind: "volume", Name: "pgdata", At: timestamppb.Now(), Severity: "notice",
		Summary: "moved from host-1 to host-2",
	}
	cause := "out of memory"
	for i := range uint64(loopFailures) {
		c.history <- &pb.Event{
			Kind: "task", Name: fmt.Sprint("shop-1.", i%100+1), At: timestamppb.Now(), Revision: i + 1,
			Severity: "failure", Topic: "loop", Summary: "failed on host-1: " + cause,
		}
		cause = "exit status 1"
	}
}
