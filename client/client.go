// Package client connects programs to a swarmnet cluster.
//
// [Dial] returns a [Client] with all methods of the managers' gRPC API. [Client.Wait], [Client.Watch] and
// [Client.WatchBackends] also continue with another manager if one fails. See docs/guides/programs.md.
package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// DefaultHost is the socket of this host's daemon.
const DefaultHost = "unix:///run/swarmnet/swarmnet.sock"

// Config says where a cluster is. Its zero value is the context of the command line: $SWARMNET_HOST and
// $SWARMNET_CERT_PATH, or else the socket of this host's daemon.
type Config struct {
	// Host is unix:///PATH, or HOST:PORT of one or more managers, separated by commas.
	Host string
	// CertPath is the directory that `swarmnet cluster admin-cert` wrote. Managers need it, a socket does not.
	CertPath string
	// Options are further options for the connection.
	Options []grpc.DialOption
}

// Client is a connection to a cluster. It is safe for concurrent use.
//
// Of several managers, it uses one that passes its health check, and stays with that until it fails. Calls are then
// repeated with another one. Each write has a request id, so that its change is made at most once.
type Client struct {
	pb.ControlClient
	Conn *grpc.ClientConn // for the other services
	// Identity has the admin certificate, with its expiry. It is nil for a socket.
	Identity *ca.Identity

	distrusts atomic.Bool // see credentials
}

// Close closes the connection.
func (c *Client) Close() error { return c.Conn.Close() }

// maxAnswer bounds the size of one response. It suffices for a hundred thousand tasks, or thousands with large specs.
const maxAnswer = 1 << 30

// Dial connects to a daemon's socket or to managers. An error is one line with the reason.
func Dial(ctx context.Context, c Config) (*Client, error) {
	host := cmp.Or(c.Host, os.Getenv("SWARMNET_HOST"), DefaultHost)
	opts := []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)),
		grpc.WithDefaultServiceConfig(serviceConfig()),
		grpc.WithChainUnaryInterceptor(nameCreations),
	}
	out := &Client{}
	var err error
	if path, local := strings.CutPrefix(host, "unix://"); local {
		if err := knock(ctx, path); err != nil {
			return nil, err
		}
		opts = append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))
		out.Conn, err = grpc.NewClient("unix://"+path, append(opts, c.Options...)...)
	} else {
		out.Identity, err = identity(host, cmp.Or(c.CertPath, os.Getenv("SWARMNET_CERT_PATH")))
		if err != nil {
			return nil, err
		}
		managers := strings.Split(host, ",")
		if err := knockTCP(ctx, (&net.Dialer{Timeout: 5 * time.Second}).DialContext, managers); err != nil {
			return nil, err
		}
		// Idle connections are checked too, or the next call after a manager's loss would wait for its timeout.
		alive := keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}
		opts = append(opts, out.credentials(), grpc.WithNoProxy(), grpc.WithKeepaliveParams(alive))
		out.Conn, err = dialManagers(managers, append(opts, c.Options...))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %s: %w", host, err)
	}
	out.ControlClient = pb.NewControlClient(out.Conn)
	return out, nil
}

func isCreation(method string) bool {
	return strings.HasPrefix(method, "/"+pb.Control_ServiceDesc.ServiceName+"/Create")
}

// isIdempotent reports whether a call is safe to repeat even at a manager of release 4dc74a2e. Only a health check
// tells that from a newer one, and a client of a single host makes none.
func isIdempotent(method string) bool {
	name := path.Base(method)
	reads := slices.ContainsFunc([]string{"Get", "List", "Find", "Check", "Locate", "Wait"}, func(verb string) bool {
		return strings.HasPrefix(name, verb)
	})
	rotates := method == pb.Control_GetJoinToken_FullMethodName
	return isCreation(method) || (reads && !rotates)
}

// nameCreations adds a request id to calls that create an object. gRPC repeats a call with the same metadata.
func nameCreations(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if isCreation(method) {
		ctx = wire.WithRequestID(ctx)
	}
	return call(ctx, method, req, reply, conn, opts...)
}

// serviceConfig has gRPC repeat the calls for which that is safe.
func serviceConfig() string {
	type name struct {
		Service string `json:"service"`
		Method  string `json:"method"`
	}
	var repeated []name
	for _, m := range pb.Control_ServiceDesc.Methods {
		if isIdempotent("/" + pb.Control_ServiceDesc.ServiceName + "/" + m.MethodName) {
			repeated = append(repeated, name{pb.Control_ServiceDesc.ServiceName, m.MethodName})
		}
	}
	b, err := json.Marshal(map[string]any{
		"methodConfig": []any{map[string]any{"name": repeated, "retryPolicy": map[string]any{
			"maxAttempts": 5, "initialBackoff": "0.1s", "maxBackoff": "2s", "backoffMultiplier": 2, "retryableStatusCodes": []string{"UNAVAILABLE"},
		}}},
	})
	if err != nil {
		panic(err) // only strings and numbers
	}
	return string(b)
}

// knock connects to the daemon's socket once, because gRPC would retry and hide the reason of a failure.
func knock(ctx context.Context, path string) error {
	if !filepath.IsAbs(path) {
		return &model.FieldError{Field: "host", Text: fmt.Sprintf("unix://%s: expected an absolute path, as in %s", path, DefaultHost)}
	}
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "unix", path)
	if err == nil { // a daemon speaks first; between two daemons, the socket's keeper hangs up
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(250 * time.Millisecond))
		_, err = conn.Read(make([]byte, 1))
	}
	switch {
	case err == nil, conn != nil && errors.Is(err, os.ErrDeadlineExceeded):
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("may not use the daemon at %s: run as root, or as a member of its --socket-group", path)
	}
	return fmt.Errorf("cannot reach the daemon at %s: is it running? start it with `swarmnet daemon`", path)
}

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// knockTCP connects to all managers at once, and returns as soon as one answers, so that a dead one causes no delay.
func knockTCP(ctx context.Context, dial dialFunc, managers []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(managers))
	done := make(chan int, len(managers))
	var malformed error
	started := 0
	for i, addr := range managers {
		if _, _, err := net.SplitHostPort(addr); err != nil { // it does no harm behind a manager that answers
			malformed = &model.FieldError{Field: "host", Text: fmt.Sprintf("%q: expected unix:///PATH or HOST:PORT", addr)}
			break
		}
		started++
		go func() {
			conn, err := dial(ctx, "tcp", addr)
			if err == nil {
				err = conn.Close()
			}
			errs[i] = err
			done <- i
		}()
	}
	for range started {
		if errs[<-done] == nil {
			return nil
		}
	}
	if malformed != nil {
		return malformed
	}
	return fmt.Errorf("cannot reach a manager at %s (%w): is it the address that `swarmnet cluster info` shows?",
		managers[0], errors.Unwrap(errs[0]))
}

func identity(host, dir string) (*ca.Identity, error) {
	if dir == "" {
		return nil, &model.FieldError{Field: "cert_path", Text: host + " needs an admin certificate: name the directory that `swarmnet cluster admin-cert` wrote"}
	}
	var parts [3][]byte
	for i, name := range []string{"cert.pem", "key.pem", "ca.pem"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, fmt.Errorf("cannot read the admin certificate: %w", err)
		}
		parts[i] = b
	}
	id, err := ca.ParseIdentity(parts[0], parts[1], parts[2])
	if err != nil {
		return nil, fmt.Errorf("the admin certificate in %s is not usable: %w", dir, err)
	}
	return id, nil
}

// ErrorInfo tells programs what the message of an error tells users.
type ErrorInfo = wire.ErrorInfo

// InfoOf returns the details of an error of a call. docs/reference/api-clients.md lists the reasons.
func InfoOf(err error) ErrorInfo { return wire.ErrorInfoOf(err) }
