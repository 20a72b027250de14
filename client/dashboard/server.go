// Package dashboard serves the dashboard, a read-only page about a cluster. It is a client of the managers' gRPC API, so the
// daemon and the command line serve it in the same way. It does no work while no browser has the page open.
package dashboard

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/readonly"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// policy allows only the page's own files and API. With trusted types, the browser refuses to parse any string as HTML.
func policy() string {
	return "default-src 'none'; script-src 'self' " + inlineScriptHash() + "; style-src 'self'; img-src 'self'; " +
		"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
		"require-trusted-types-for 'script'; trusted-types 'none'"
}

// Config configures the server of the page.
type Config struct {
	Conn *grpc.ClientConn // to a manager
	// Secret, if not empty, is the first element of every path. It keeps other users of the host out.
	Secret string
	// HasName reports whether the server has a host name. It may be nil. Addresses and localhost are always accepted.
	HasName func(host string) bool
	// Admit checks that the client may call a gRPC method, and returns the context for its request. It may be nil.
	Admit  func(r *http.Request, method string) (context.Context, context.CancelFunc, error)
	Logger *slog.Logger

	refused func(error) // set by Serve
}

// Serve serves the page on l until ctx ends, or the managers no longer accept the certificate of c.Conn.
func Serve(ctx context.Context, l net.Listener, c Config) error {
	ctx, refused := context.WithCancelCause(ctx)
	defer refused(nil)
	c.refused = refused
	s := &http.Server{
		Handler:           readonly.Handler(newHandler(c), c.Logger),
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug), // strangers can cause TLS errors
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve the dashboard: %w", err)
	}
	if err := context.Cause(ctx); status.Code(err) == codes.Unauthenticated {
		return err
	}
	return nil
}

// api has the clients of the managers' services.
type api struct {
	conn      *grpc.ClientConn
	control   pb.ControlClient
	diagnosis pb.DiagnosisClient
}

func newAPI(c *grpc.ClientConn) api { return api{c, pb.NewControlClient(c), pb.NewDiagnosisClient(c)} }

func newHandler(c Config) http.Handler {
	managers := newAPI(c.Conn)
	stream := &streams{api: managers, refused: c.refused}
	mux := http.NewServeMux()
	mux.Handle("GET /v1/stream", c.guarded(pb.Control_Events_FullMethodName, stream.ServeHTTP))
	// A trace sends packets, so other sites must not start one.
	mux.Handle("POST /v1/trace", c.guarded(pb.Diagnosis_TraceTask_FullMethodName, managers.trace))
	mux.Handle("POST /v1/diff", c.guarded(pb.Control_DiffNode_FullMethodName, managers.diff))
	mux.Handle("GET /v1/volumes", c.guarded(pb.Control_ListClusterVolumes_FullMethodName, stream.findVolumes))
	mux.Handle("POST /v1/sizes", c.guarded(pb.Control_ListClusterVolumes_FullMethodName, stream.measureVolumes))
	mux.Handle("GET /", c.guarded(pb.Control_GetCluster_FullMethodName, serveFile))
	next := http.NewCrossOriginProtection().Handler(mux)
	if c.Secret != "" {
		next = belowSecret(c.Secret, next)
	}
	csp := policy()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", csp)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if !c.ownHost(r.Host) {
			http.Error(w, "the dashboard has no such host name: use its IP address", http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// guarded serves next to the clients that may call a gRPC method.
func (c Config) guarded(method string, next http.HandlerFunc) http.HandlerFunc {
	if c.Admit == nil {
		return next
	}
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel, err := c.Admit(r, method)
		if err != nil {
			code := http.StatusForbidden
			if status.Code(err) == codes.Unavailable {
				code = http.StatusServiceUnavailable
			}
			http.Error(w, status.Convert(err).Message(), code)
			return
		}
		defer cancel()
		next(w, r.WithContext(ctx))
	}
}

// ownHost checks a Host header. Another site can point its own name at this server (DNS rebinding), but it cannot have
// this server's address or localhost as its name. The port is ignored, because a tunnel may change it.
func (c Config) ownHost(header string) bool {
	host := strings.ToLower((&url.URL{Host: header}).Hostname())
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost" || c.HasName != nil && c.HasName(host)
}

// belowSecret serves next below /SECRET/ and refuses all other paths.
func belowSecret(secret string, next http.Handler) http.Handler {
	next = http.StripPrefix("/"+secret, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _, slash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		if !slash || subtle.ConstantTimeCompare([]byte(first), []byte(secret)) != 1 {
			http.Error(w, "the dashboard was restarted, or this address is incomplete: "+
				"open the new address that its command has printed", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
