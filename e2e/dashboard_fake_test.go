package e2e

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// fakeManagers answers the lists of the API. Without findings or flows, those calls fail.
type fakeManagers struct {
	pb.UnimplementedControlServer
	nodes     pb.ListNodesResponse
	services  pb.ListServicesResponse
	networks  pb.ListNetworksResponse
	tasks     pb.ListTasksResponse
	addresses pb.ListFloatingAddressesResponse
	volumes   atomic.Pointer[pb.ListClusterVolumesResponse]
	events    chan *pb.Event // for the stream with objects
	history   chan *pb.Event // for the stream without
	diagnosis fakeDiagnosis
}

type fakeDiagnosis struct {
	pb.UnimplementedDiagnosisServer
	findings atomic.Pointer[pb.DoctorResponse]
	flows    atomic.Pointer[pb.FlowReport]
	usage    atomic.Pointer[pb.ListUsageResponse]
}

// loneBrowser starts a browser on a node without a daemon.
func loneBrowser(t *testing.T) (cluster, *browser) {
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}
	b := c.browser("n1")
	// When the link-local address becomes valid, Chromium aborts requests. A reload would spoil counts of bytes.
	c.awaitOutput("n1", "ip -o address show tentative | wc -l", "^0")
	return c, b
}

// dashboardOf returns the address of a page that shows m.
func (c cluster) dashboardOf(m *fakeManagers) string {
	socket, server := filepath.Join(c.t.TempDir(), "s"), grpc.NewServer()
	l, err := net.Listen("unix", socket)
	c.succeeds(err)
	pb.RegisterControlServer(server, m)
	pb.RegisterDiagnosisServer(server, &m.diagnosis)
	go server.Serve(l) //nolint:errcheck // it ends with Stop
	c.t.Cleanup(server.Stop)
	url, _ := c.dashboard("n1", "--host", "unix://"+socket)
	return url
}

// withServices returns managers with healthy services. STACK_KEY is in a stack, and "proxy" on a floating address.
func withServices(names ...string) *fakeManagers {
	m, ip := &fakeManagers{}, netip.MustParseAddr("192.0.2.100")
	m.diagnosis.findings.Store(&pb.DoctorResponse{})
	for _, name := range names {
		s := model.Service{ID: model.ServiceID(model.NewID()), Spec: model.ServiceSpec{Name: name}}
		if stack, _, ok := strings.Cut(name, "_"); ok {
			s.Spec.Labels = map[string]string{compose.LabelStack: stack}
		}
		if name == "proxy" {
			s.Ports = []model.PortSpec{{Published: 443, Target: 443, HostIP: ip}}
			m.addresses.Addresses = append(m.addresses.Addresses, wire.FloatingAddressToProto(model.FloatingAddress{
				ID: "front", Spec: model.FloatingSpec{Name: "front", IPs: []netip.Addr{ip}},
				Reports: []model.FloatingReport{{Interface: "eth0"}},
			}))
		}
		service := wire.ServiceToProto(s)
		service.Status = convergedWith(2)
		m.services.Services = append(m.services.Services, service)
	}
	return m
}

// setFlows takes lines of the form FROM TO PORT CONNECTIONS [VERDICT]. A party is a service, "outside" or KIND:NAME.
func (c *fakeManagers) setFlows(lines string, gaps ...string) {
	party := func(s string) *pb.FlowParty {
		if kind, name, ok := strings.Cut(s, ":"); ok || s == "outside" {
			return &pb.FlowParty{Kind: kind, Name: name}
		}
		return &pb.FlowParty{Kind: "service", Name: s, Service: s}
	}
	r := &pb.FlowReport{Gaps: gaps}
	for line := range strings.Lines(lines) {
		from, to, f := "", "", &pb.Flow{Protocol: "tcp", Last: timestamppb.Now()}
		if _, err := fmt.Sscan(line+" accepted", &from, &to, &f.Port, &f.Connections, &f.Verdict); err != nil {
			panic(line)
		}
		f.From, f.To = party(from), party(to)
		r.Flows = append(r.Flows, f)
	}
	c.diagnosis.flows.Store(r)
}

func orBusy[T any](answer *T) (*T, error) {
	if answer == nil {
		return nil, status.Error(codes.ResourceExhausted, "the manager is busy")
	}
	return answer, nil
}

func (d *fakeDiagnosis) Examine(context.Context, *pb.ExamineRequest) (*pb.DoctorResponse, error) {
	return orBusy(d.findings.Load())
}

func (d *fakeDiagnosis) ListFlows(context.Context, *pb.ListFlowsRequest) (*pb.FlowReport, error) {
	return orBusy(d.flows.Load())
}

func (d *fakeDiagnosis) ListUsage(context.Context, *pb.ListUsageRequest) (*pb.ListUsageResponse, error) {
	return orBusy(d.usage.Load())
}

func (c *fakeManagers) ListFloatingAddresses(context.Context, *pb.ListFloatingAddressesRequest) (
	*pb.ListFloatingAddressesResponse, error,
) {
	return &c.addresses, nil
}

func (c *fakeManagers) GetCluster(context.Context, *pb.GetClusterRequest) (*pb.Cluster, error) {
	return &pb.Cluster{Id: "example"}, nil
}

func (c *fakeManagers) ListNodes(context.Context, *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	return &c.nodes, nil
}

func (c *fakeManagers) ListServices(context.Context, *pb.ListServicesRequest) (*pb.ListServicesResponse, error) {
	return &c.services, nil
}

func (c *fakeManagers) ListNetworks(context.Context, *pb.ListNetworksRequest) (*pb.ListNetworksResponse, error) {
	return &c.networks, nil
}

func (c *fakeManagers) ListTasks(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
	return &c.tasks, nil
}

func (c *fakeManagers) Events(req *pb.EventsRequest, stream pb.Control_EventsServer) (err error) {
	events := c.history
	if req.GetObjects() {
		events = c.events
	}
	for err == nil {
		select {
		case e := <-events:
			err = stream.Send(e)
		case <-stream.Context().Done():
			return nil
		}
	}
	return err
}

func convergedWith(tasks uint32) *pb.ServiceStatus {
	return &pb.ServiceStatus{Converged: true, Running: tasks, Updated: tasks, Desired: tasks}
}
