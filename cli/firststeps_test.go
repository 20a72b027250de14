package cli

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/internal/version"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// someSite returns a manager with a service of an image, after a rolling update. Its task runs on another node.
func someSite() *fake {
	const app = "oooooooooooo0000000000000"
	spec := swarmnet.DefaultServiceSpec()
	spec.Name, spec.Task.Env = "site", []string{"A=1", "B=2"}
	spec.Networks = []swarmnet.NetworkAttachment{{Network: app, Aliases: []string{"www"}}}
	spec.Ports = []swarmnet.PortSpec{{Published: 8080, Target: 80}}
	spec.Task.Container = &swarmnet.Container{Image: "nginx:alpine@sha256:" + strings.Repeat("a", 64)}
	site := swarmnet.Service{ID: "ssssssssssss0000000000000", Spec: spec, Previous: &spec,
		VIPs: []swarmnet.VIP{{Network: app, Addr: netip.MustParseAddr("10.0.1.2")}}}
	old := swarmnet.Task{ID: "old", Service: site.ID, ServiceName: "site", Slot: 1, Node: "node1", Spec: spec.Task,
		Desired: swarmnet.DesireShutdown, Status: swarmnet.TaskStatus{State: swarmnet.TaskShutdown, Message: "stopped"}}
	task := old
	task.ID, task.Meta.Created, task.Desired = "new", 2, swarmnet.DesireRunning
	task.Status = swarmnet.TaskStatus{State: swarmnet.TaskRunning}
	f := someMember()
	f.cluster.services = []*pb.Service{wire.ServiceToProto(site)}
	f.cluster.services[0].Status = &pb.ServiceStatus{Desired: 1, Running: 1, Updated: 1, Converged: true}
	f.cluster.tasks = []*pb.Task{wire.TaskToProto(old), wire.TaskToProto(task)}
	return f
}

func (f *fake) JoinCluster(context.Context, *pb.JoinClusterRequest) (*pb.JoinClusterResponse, error) {
	return nil, status.Error(codes.FailedPrecondition, "connection refused")
}

func (f *fake) Doctor(context.Context, *pb.DoctorRequest) (*pb.DoctorResponse, error) {
	return &pb.DoctorResponse{Findings: []*pb.Finding{
		{Check: "kernel", Verdict: "ok"}, {Check: "daemon", Verdict: "ok"},
		{Check: "disk", Verdict: "wrong", Found: "full", Cure: "free some space"},
	}}, nil
}

func (f *fakeCluster) CreateService(_ context.Context, r *pb.CreateServiceRequest) (*pb.Service, error) {
	task := r.GetSpec().GetTask()
	f.note("CreateService", &pb.TaskSpec{Command: task.GetCommand(), Container: task.GetContainer()})
	return &pb.Service{Id: "newservice", Spec: r.GetSpec()}, f.err
}

func TestVersionFlag(t *testing.T) {
	got := newSession(t, someNode()).run([]string{"--version"}, "")
	if want := "swarmnet version " + version.Version + "\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
