package dashboard

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// busyCluster has 10,000 volumes, and a minute of events of one kind. Its first list fails.
type busyCluster struct {
	pb.ControlClient
	grpc.ClientStream
	kind          string
	lists, events atomic.Int32
}

func (c *busyCluster) ListClusterVolumes(context.Context, *pb.ListClusterVolumesRequest, ...grpc.CallOption) (
	*pb.ListClusterVolumesResponse, error,
) {
	if c.lists.Add(1) == 1 {
		return nil, errors.New("no leader")
	}
	return &pb.ListClusterVolumesResponse{Volumes: make([]*pb.ClusterVolume, 10_000)}, nil
}

func (c *busyCluster) Events(context.Context, *pb.EventsRequest, ...grpc.CallOption) (pb.Control_EventsClient, error) {
	return c, nil
}

func (c *busyCluster) Recv() (*pb.Event, error) {
	if c.events.Add(1) > 600 {
		return nil, errors.New("the end")
	}
	time.Sleep(100 * time.Millisecond)
	return &pb.Event{Kind: c.kind}, nil
}

func TestManyVolumesAreListedSeldom(t *testing.T) {
	for kind, want := range map[string]int32{"task": 2, "volume": 7} {
		synctest.Test(t, func(t *testing.T) {
			c := &busyCluster{kind: kind}
			f := newFeed(api{control: c})
			go f.followVolumes(t.Context())
			f.followEvents(t.Context())
			if got := c.lists.Load(); got != want {
				t.Errorf("events of kind %s: %d lists, want %d", kind, got, want)
			}
		})
	}
}
