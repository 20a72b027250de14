package ops

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/model"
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
		m := &busyManager{service: wire.ServiceToProto(model.Service{Spec: model.DefaultServiceSpec()})}
		m.service.Status = &pb.ServiceStatus{Converged: true}
		c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }}
		var last, retrying string
		c.Retrying = func(line string) { retrying = line }
		show := func(line string) { last = line }
		w := Waiting{Verify: time.Second, Show: show, End: show, Note: show}
		if err := c.WaitForService(t.Context(), Change{Service: m.service}, w); last != "service converged" {
			t.Errorf("the wait ended with %q: %v", last, err)
		}
		if retrying != "trying again for 60 s: busy" {
			t.Errorf("the note is %q", retrying)
		}
	})
}

// lateManager fails the first calls of CreateService, and records the request id of each.
type lateManager struct {
	grpc.ClientConnInterface
	failures []string // their reasons
	ids      []string
}

func (m *lateManager) Invoke(ctx context.Context, method string, _, _ any, _ ...grpc.CallOption) error {
	if method != pb.Control_CreateService_FullMethodName {
		return nil
	}
	sent, _ := metadata.FromOutgoingContext(ctx)
	m.ids = append(m.ids, wire.NewID(metadata.NewIncomingContext(ctx, sent), "service", "web"))
	if len(m.ids) > len(m.failures) {
		return nil
	}
	return wire.ErrorInfo{Reason: m.failures[len(m.ids)-1]}.Status(codes.Unavailable, "cause")
}

func TestCreateServiceRepeatsTheSameRequestForBusyManagers(t *testing.T) {
	for name, want := range map[string]struct {
		failures []string
		calls    int
		fails    bool
	}{
		"busy":              {[]string{wire.ReasonNoAnswer}, 2, false},
		"busy, an election": {[]string{wire.ReasonNoAnswer, wire.ReasonNoQuorum}, 3, false},
		"no quorum":         {[]string{wire.ReasonNoQuorum}, 1, true},
		"busy for ever":     {slices.Repeat([]string{wire.ReasonNoAnswer}, 1000), 61, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &lateManager{failures: want.failures}
			c := Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return m, nil }}
			_, err := c.CreateService(t.Context(), new(model.DefaultServiceSpec()), func() error { return nil })
			if len(m.ids) != want.calls || (err != nil) != want.fails {
				t.Errorf("%s: %d calls end with %v", name, len(m.ids), err)
			}
			if ids := slices.Compact(m.ids); len(ids) != 1 {
				t.Errorf("%s: the calls would create the services %v", name, ids)
			}
		})
	}
}
