package daemon

import (
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/metrics"
	"github.com/swarmnet/swarmnet/internal/testing/panictest"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// brokenDaemon returns a daemon whose member has no identity, so that each look at it panics.
func brokenDaemon() *daemon { return &daemon{member: &member{}, log: slog.New(slog.DiscardHandler)} }

func TestDaemonServesAfterAPanicInACallThatReads(t *testing.T) {
	panictest.Expect(t, 2)
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	s := brokenDaemon().localServer()
	defer s.Stop()
	go s.Serve(l)
	conn, err := grpc.NewClient("unix://"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for range 2 { // the second call needs the locks of the first
		if _, err := pb.NewLocalClient(conn).Info(t.Context(), &pb.InfoRequest{}); status.Code(err) != codes.Internal {
			t.Errorf("got %v", err)
		}
	}
}

func TestScrapeHasTheOtherMetricsAfterAPanic(t *testing.T) {
	panictest.Expect(t, 1)
	d, answer := brokenDaemon(), httptest.NewRecorder()
	metrics.Handler(d.collectMetrics, d.log).ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", nil))
	text := answer.Body
	counter := fmt.Sprintln("swarmnet_panics_recovered_total", panics.Count())
	for _, want := range []string{"swarmnet_build_info{", counter} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
