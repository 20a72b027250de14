package cli

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// someSite returns a manager with a service of an image, after a rolling update. Its task runs on another node.
func someSite() *fake {
	const app = "oooooooooooo0000000000000"
	spec := model.DefaultServiceSpec()
	spec.Name, spec.Task.Env = "site", []string{"A=1", "B=2"}
	spec.Networks = []model.NetworkAttachment{{Network: app, Aliases: []string{"www"}}}
	spec.Ports = []model.PortSpec{{Published: 8080, Target: 80}}
	spec.Task.Container = &model.Container{Image: "nginx:alpine@sha256:" + strings.Repeat("a", 64)}
	site := model.Service{ID: "ssssssssssss0000000000000", Spec: spec, Previous: &spec,
		VIPs: []model.VIP{{Network: app, Addr: netip.MustParseAddr("10.0.1.2")}}}
	old := model.Task{ID: "old", Service: site.ID, ServiceName: "site", Slot: 1, Node: "node1", Spec: spec.Task,
		Desired: model.DesireShutdown, Status: model.TaskStatus{State: model.TaskShutdown, Message: "stopped"}}
	task := old
	task.ID, task.Meta.Created, task.Desired = "new", 2, model.DesireRunning
	task.Status = model.TaskStatus{State: model.TaskRunning}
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
