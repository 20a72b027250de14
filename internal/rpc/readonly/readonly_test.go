package readonly

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/testing/panictest"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestOnlyCallsThatReadSurviveAPanic(t *testing.T) {
	panictest.Expect(t, 2)
	g := guard{rpcauth.API(), slog.New(slog.DiscardHandler)}
	for method, reads := range map[string]bool{
		pb.Control_Events_FullMethodName:   true,
		pb.Local_Logs_FullMethodName:       true,
		pb.Local_WriteFiles_FullMethodName: false,
		pb.Raft_Messages_FullMethodName:    false,
		"/unknown/Method":                  false,
	} {
		var err error
		handle := func(any, grpc.ServerStream) error { panic("bug") }
		fatal := panics.Catch(func() { err = g.stream(nil, nil, &grpc.StreamServerInfo{FullMethod: method}, handle) })
		if (fatal == nil) != reads || (status.Code(err) == codes.Internal) != reads {
			t.Errorf("%s: error %v, panic %v", method, err, fatal)
		}
	}
}

func TestHandlerCountsPanicsButNoAborts(t *testing.T) {
	panictest.Expect(t, 1)
	for _, value := range []any{"bug", http.ErrAbortHandler} {
		h := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(value) })
		p := panics.Catch(func() {
			Handler(h, slog.New(slog.DiscardHandler)).ServeHTTP(nil, httptest.NewRequest("GET", "/", nil))
		})
		if p == nil || p.Value != http.ErrAbortHandler {
			t.Errorf("after %v, the connection stays: %v", value, p)
		}
	}
}
