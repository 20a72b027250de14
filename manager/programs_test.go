package manager

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func serviceOn(name, network string, port uint32) *pb.CreateServiceRequest {
	return &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: name, Task: &pb.TaskSpec{Command: []string{"true"}}, Networks: []*pb.NetworkAttachment{{Network: network}}, Ports: []*pb.PortSpec{{Target: 80, Published: port}},
	}}
}

// Programs can tell errors apart that have the same code.
func TestErrorsHaveReasons(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	c, ctx := m.admin(t), t.Context()
	app, err := c.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "app"}})
	if err != nil {
		t.Fatal(err)
	}
	web, err := c.CreateService(ctx, serviceOn("web", "app", 8080))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name string
		call func() error
		code codes.Code
		want wire.ErrorInfo
	}{
		{"changed meanwhile", func() error {
			_, err := c.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: "web", Spec: web.GetSpec(), Version: 1})
			return err
		}, codes.FailedPrecondition, wire.ErrorInfo{Reason: "VERSION_CHANGED", Kind: "service", ID: web.GetId(), Name: "web"}},
		{"in use", func() error {
			_, err := c.RemoveNetwork(ctx, &pb.ObjectRef{Ref: "app"})
			return err
		}, codes.FailedPrecondition, wire.ErrorInfo{Reason: "IN_USE", Kind: "network", ID: app.GetId(), Name: "app"}},
		{"port in use", func() error {
			_, err := c.CreateService(ctx, serviceOn("other", "app", 8080))
			return err
		}, codes.FailedPrecondition, wire.ErrorInfo{Reason: "IN_USE", Kind: "service", ID: web.GetId(), Name: "web", Field: "ports"}},
		{"not found", func() error {
			_, err := c.CreateService(ctx, serviceOn("other", "nowhere", 0))
			return err
		}, codes.NotFound, wire.ErrorInfo{Reason: "NOT_FOUND", Kind: "network", Name: "nowhere"}},
		{"exists", func() error {
			_, err := c.CreateService(ctx, serviceOn("web", "app", 0))
			return err
		}, codes.AlreadyExists, wire.ErrorInfo{Reason: "EXISTS", Kind: "service", ID: web.GetId(), Name: "web", Field: "name"}},
		{"invalid", func() error {
			_, err := c.CreateService(ctx, &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{Name: "x", Mode: pb.ServiceMode_SERVICE_MODE_EXTERNAL}})
			return err
		}, codes.InvalidArgument, wire.ErrorInfo{Reason: "INVALID", Field: "networks"}},
	} {
		if err := tc.call(); status.Code(err) != tc.code || wire.ErrorInfoOf(err) != tc.want {
			t.Errorf("%s: %v with %+v, want %+v", tc.name, err, wire.ErrorInfoOf(err), tc.want)
		}
	}
}

// A creation that is sent again returns the object of the first one.
func TestRepeatedCreation(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	c := m.admin(t)
	create := func(ctx context.Context, name string) (network, service string, err error) {
		n, err := c.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: name}})
		if err != nil {
			return "", "", err
		}
		s, err := c.CreateService(ctx, serviceOn(name, name, 0))
		return n.GetId(), s.GetId(), err
	}
	request := wire.WithRequestID(t.Context())
	n1, s1, err := create(request, "app")
	if err != nil {
		t.Fatal(err)
	}
	if n2, s2, err := create(request, "app"); err != nil || n2 != n1 || s2 != s1 {
		t.Errorf("again: %s %s %v, want %s %s", n2, s2, err, n1, s1)
	}
	if n3, s3, err := create(request, "other"); err != nil || n3 == n1 || s3 == s1 {
		t.Errorf("another name: %s %s %v", n3, s3, err)
	}
	if _, _, err := create(wire.WithRequestID(t.Context()), "app"); status.Code(err) != codes.AlreadyExists {
		t.Errorf("another request: %v", err)
	}
}

// Administrators can ask a manager for its services and its health. Nodes cannot.
func TestReflectionAndHealth(t *testing.T) {
	t.Parallel()
	m := initCluster(t)
	admin := m.connect(t, adminIdentity(t, m))
	health := healthpb.NewHealthClient(admin)
	for service, want := range map[string]codes.Code{"": codes.OK, "swarmnet.v1.Control": codes.OK, "nothing": codes.NotFound} {
		r, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{Service: service})
		if status.Code(err) != want || err == nil && r.GetStatus() != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health of %q: %v %v", service, r, err)
		}
	}
	watch, err := health.Watch(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := watch.Recv(); err != nil || r.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("watch: %v %v", r, err)
	}
	stream, err := reflectionpb.NewServerReflectionClient(admin).ServerReflectionInfo(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ask := &reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "swarmnet.v1.Control"}}
	if err := stream.Send(ask); err != nil {
		t.Fatal(err)
	}
	if r, err := stream.Recv(); err != nil || len(r.GetFileDescriptorResponse().GetFileDescriptorProto()) == 0 {
		t.Errorf("reflection: %v %v", r, err)
	}
	worker := m.connect(t, m.enrol(t, model.RoleWorker, "w"))
	if _, err := healthpb.NewHealthClient(worker).Check(t.Context(), &healthpb.HealthCheckRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a worker: %v", err)
	}
}
