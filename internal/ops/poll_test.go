package ops

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// busyManager answers only every fifth call.
type busyManager struct {
	grpc.ClientConnInterface
	service *pb.Service
	calls   int
}

func (m *busyManager) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	m.calls++
	if m.calls%5 != 0 {
		return status.Error(codes.Unavailable, "busy")
	}
	if s, ok := reply.(*pb.Service); ok {
		proto.Merge(s, m.service)
	}
	return nil
}

func TestWaitOutlastsBusyManagers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &busyManager{service: wire.ServiceToProto(swarmnet.Service{Spec: swarmnet.DefaultServiceSpec()})}
		m.service.Status = &pb.ServiceStatus{Converged: true}
		c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }}
		var last string
		show := func(line string) { last = line }
		w := Waiting{Verify: time.Second, Show: show, End: show, Note: show}
		if err := c.WaitForService(t.Context(), Change{Service: m.service}, w); last != "service converged" {
			t.Errorf("the wait ended with %q: %v", last, err)
		}
	})
}
