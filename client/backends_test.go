package client

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// globalService is a manager whose service has a task on each node.
type globalService struct {
	pb.UnimplementedControlServer
	events chan any // an event to send, or an error that ends the stream

	mu          sync.Mutex
	nodes, down []model.NodeID
	err         error // of GetService
	reads       int
}

func taskOn(node model.NodeID) *pb.Task {
	return wire.TaskToProto(model.Task{
		ID: model.TaskID("task-" + node), Service: "web", Node: node, Desired: model.DesireRunning,
		Status: model.TaskStatus{State: model.TaskRunning},
	})
}

func (s *globalService) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *globalService) GetService(context.Context, *pb.ObjectRef) (_ *pb.Service, err error) {
	s.locked(func() {
		s.reads++
		err = s.err
	})
	return &pb.Service{Id: "web"}, err
}

func (s *globalService) ListTasks(context.Context, *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
	out := &pb.ListTasksResponse{Revision: 1}
	s.locked(func() {
		for _, id := range s.nodes {
			out.Tasks = append(out.Tasks, taskOn(id))
		}
	})
	return out, nil
}

func (s *globalService) ListNodes(context.Context, *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	out := &pb.ListNodesResponse{}
	s.locked(func() {
		for _, id := range s.nodes {
			n := model.Node{ID: id, Description: model.NodeDescription{Hostname: string(id)}}
			if slices.Contains(s.down, id) {
				n.Status.State = model.NodeDown
			}
			out.Nodes = append(out.Nodes, wire.NodeToProto(n))
		}
	})
	return out, nil
}

func (s *globalService) Events(_ *pb.EventsRequest, stream grpc.ServerStreamingServer[pb.Event]) error {
	for {
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case next := <-s.events:
			if err, ends := next.(error); ends {
				return err
			}
			if err := stream.Send(next.(*pb.Event)); err != nil {
				return err
			}
		}
	}
}

// serveInMemory connects to a manager without a socket, as virtual time requires.
func serveInMemory(t *testing.T, s pb.ControlServer) *Client {
	l, server := bufconn.Listen(1<<16), grpc.NewServer()
	pb.RegisterControlServer(server, s)
	go server.Serve(l) //nolint:errcheck // it ends with the test
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///manager", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &Client{ControlClient: pb.NewControlClient(conn), Conn: conn}
}

func TestWatchBackendsReportsEachChangeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &globalService{events: make(chan any), nodes: []model.NodeID{"n1", "n2"}}
		c := serveInMemory(t, s)
		lists, ended := make(chan []string, 10), make(chan error, 1)
		go func() {
			ended <- c.WatchBackends(t.Context(), "web", func(backends []Backend) error {
				var nodes []string
				for _, b := range backends {
					nodes = append(nodes, b.Node)
				}
				clear(backends) // the list is the caller's
				lists <- nodes
				return nil
			})
		}()
		after := func(what string, wait time.Duration, want string) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			got := ""
			for len(lists) > 0 {
				got += fmt.Sprint(<-lists)
			}
			if got != want {
				t.Fatalf("after %s, the lists are %q, want %q", what, got, want)
			}
		}
		after("the start", time.Second, "[n1 n2]")

		s.events <- &pb.Event{Revision: 2, Kind: "node", Id: "elsewhere"}
		after("another node's event", time.Second, "")
		s.locked(func() {
			if s.reads != 1 {
				t.Errorf("%d reads, although nothing has happened to the service", s.reads)
			}
		})

		s.locked(func() { s.down = []model.NodeID{"n2"} })
		s.events <- &pb.Event{Revision: 3, Kind: "node", Id: "n2"}
		after("a node's loss", time.Second, "[n1]")

		s.locked(func() { s.nodes = append(s.nodes, "n3") })
		s.events <- &pb.Event{Revision: 4, Kind: "task", Id: "task-n3", Object: &pb.Event_Task{Task: taskOn("n3")}}
		after("a task's start", time.Second, "[n1 n3]")

		s.locked(func() { s.down = nil })
		s.events <- status.Error(codes.OutOfRange, "not retained")
		after("missed events", time.Second, "[n1 n2 n3]")

		s.locked(func() { s.down = []model.NodeID{"n1"} })
		s.events <- &pb.Event{Revision: 4, Kind: "node", Id: "n1"}
		after("another loss", time.Second, "[n2 n3]")

		s.locked(func() { s.err = status.Error(codes.Unavailable, "no quorum") })
		s.events <- &pb.Event{Revision: 4, Kind: "node", Id: "n2"}
		after("the loss of the quorum", time.Minute, "")
		s.locked(func() { s.err = nil })
		after("its return", time.Minute, "")

		s.locked(func() { s.err = status.Error(codes.NotFound, "no such service") })
		s.events <- &pb.Event{Revision: 5, Kind: "service", Id: "web"}
		after("the service's removal", time.Second, "[]")
		if err := <-ended; status.Code(err) != codes.NotFound {
			t.Errorf("the watch ends with %v", err)
		}
	})
}
