package ops

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// rivals is a cluster that lists no services, but in which other clients take the first names that are asked for.
type rivals struct {
	grpc.ClientConnInterface
	taken, creations int
}

func (r *rivals) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	creation, ok := request.(*pb.CreateServiceRequest)
	if !ok {
		return nil
	}
	r.creations++
	if r.creations <= r.taken {
		return status.Error(codes.AlreadyExists, "the service exists already")
	}
	proto.Merge(reply.(proto.Message), &pb.Service{Spec: creation.GetSpec()})
	return nil
}

func TestCreateServiceReplacesOnlyAGeneratedNameThatIsTaken(t *testing.T) {
	for _, test := range []struct {
		name             string
		taken, creations int
		want             codes.Code
	}{
		{name: "", taken: 2, creations: 3, want: codes.OK},
		{name: "", taken: 100, creations: nameAttempts, want: codes.AlreadyExists},
		{name: "web", taken: 1, creations: 1, want: codes.AlreadyExists},
	} {
		cluster := &rivals{taken: test.taken}
		c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return cluster, nil }}
		c.GeneratesName = test.name == ""
		spec := model.ServiceSpec{Name: test.name}
		stored, err := c.CreateService(t.Context(), &spec, func() error { return nil })
		if status.Code(err) != test.want || cluster.creations != test.creations {
			t.Errorf("%+v: %d requests ended with %v", test, cluster.creations, err)
		}
		if err == nil && (spec.Name == "" || spec.Name != stored.GetSpec().GetName()) {
			t.Errorf("the caller has the name %q, and the cluster %q", spec.Name, stored.GetSpec().GetName())
		}
	}
}
