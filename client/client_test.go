package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// shaky is a manager that breaks off each stream of events after two of them, and refuses the first try of each call.
type shaky struct {
	pb.UnimplementedControlServer
	mu       sync.Mutex
	requests []string // ids of creations
	updates  int
}

var revisions = []uint64{5, 6, 6, 6, 7, 9}

func (s *shaky) Events(req *pb.EventsRequest, stream grpc.ServerStreamingServer[pb.Event]) error {
	sent := 0
	for i, r := range revisions {
		var remaining uint32 // events of the same revision that follow
		for _, later := range revisions[i+1:] {
			if later == r {
				remaining++
			}
		}
		if r < req.GetSince() || r == req.GetSince() && remaining >= req.GetRemaining() {
			continue
		}
		if sent == 2 {
			return status.Error(codes.Unavailable, "the manager stops")
		}
		if err := stream.Send(&pb.Event{Revision: r, Id: string(rune('a' + i)), Remaining: remaining}); err != nil {
			return err
		}
		sent++
	}
	return nil
}

func (s *shaky) CreateNetwork(ctx context.Context, _ *pb.CreateNetworkRequest) (*pb.Network, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, metadata.ValueFromIncomingContext(ctx, "swarmnet-request-id")...)
	if len(s.requests)%2 == 1 {
		return nil, status.Error(codes.Unavailable, "no quorum")
	}
	return &pb.Network{}, nil
}

func (s *shaky) UpdateService(context.Context, *pb.UpdateServiceRequest) (*pb.Service, error) {
	s.updates++
	return nil, status.Error(codes.Unavailable, "no quorum")
}

func serve(t *testing.T, s *shaky) *Client {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterControlServer(server, s)
	go server.Serve(l) //nolint:errcheck // it ends with the test
	t.Cleanup(server.Stop)
	c, err := Dial(t.Context(), Config{Host: "unix://" + path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestWatchResumes(t *testing.T) {
	c := serve(t, &shaky{})
	var got []string
	if err := c.Watch(t.Context(), &pb.EventsRequest{Since: 4}, func(e *pb.Event) error { got = append(got, e.GetId()); return nil }); err != nil {
		t.Fatal(err)
	}
	if want := "a b c d e f"; strings.Join(got, " ") != want {
		t.Errorf("events %v, want %s", got, want)
	}
	enough := errors.New("enough")
	if err := c.Watch(t.Context(), &pb.EventsRequest{Since: 4}, func(*pb.Event) error { return enough }); err != enough {
		t.Errorf("got %v", err)
	}
}

// Only calls that can be repeated safely are repeated. A creation keeps its request id.
func TestRetries(t *testing.T) {
	s := &shaky{}
	c := serve(t, s)
	for range 2 {
		if _, err := c.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{}); err != nil {
			t.Fatal(err)
		}
	}
	if r := s.requests; len(r) != 4 || r[0] != r[1] || r[2] != r[3] || r[0] == r[2] || slices.Contains(r, "") {
		t.Errorf("request ids %q", r)
	}
	if _, err := c.UpdateService(t.Context(), &pb.UpdateServiceRequest{}); status.Code(err) != codes.Unavailable || s.updates != 1 {
		t.Errorf("%d updates, %v", s.updates, err)
	}
}

func TestADeadManagerDelaysNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == "alive:1" {
				conn, _ := net.Pipe()
				return conn, nil
			}
			wake.Sleep(ctx, 5*time.Second)
			return nil, &net.OpError{Err: os.ErrDeadlineExceeded}
		}
		for host, want := range map[string]string{
			"dead:1,dead:2,alive:1": "<nil> after 0s",
			"alive:1,":              "<nil> after 0s",
			"dead:1,dead:2":         "at dead:1 .* after 5s",
			"dead:1,noport,alive:1": `"noport": expected`,
		} {
			began := time.Now()
			err := knockTCP(t.Context(), dial, strings.Split(host, ","))
			if got := fmt.Sprint(err, " after ", time.Since(began)); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: %s, want %s", host, got, want)
			}
		}
	})
}

func TestDialErrors(t *testing.T) {
	t.Setenv("SWARMNET_CERT_PATH", "")
	for host, want := range map[string]string{
		"unix://relative": "absolute path", "unix:///nonexistent/s.sock": "is it running?", "nowhere": "needs an admin certificate",
	} {
		_, err := Dial(t.Context(), Config{Host: host})
		var field *model.FieldError
		if err == nil || !strings.Contains(err.Error(), want) || errors.As(err, &field) != (host != "unix:///nonexistent/s.sock") {
			t.Errorf("%s: %v", host, err)
		}
	}
}
