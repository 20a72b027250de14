package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/grpc/test/bufconn"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/model"
)

// inProcessAPI is a gRPC server within the daemon, which serves the requests to Docker's API. Each call names its HTTP
// client in a header, and has that client's rights. The server has no socket, so no other process can set that header.
type inProcessAPI struct {
	d      *daemon
	veto   func(method string) error // refuses methods whatever the caller's role; may be nil
	start  sync.Once
	server *grpc.Server
	conn   *grpc.ClientConn
	err    error
}

// inProcessAPIs has one server for the clients of this node's sockets, and one for all others.
type inProcessAPIs struct{ local, remote *inProcessAPI }

func newInProcessAPIs(d *daemon) inProcessAPIs {
	return inProcessAPIs{local: &inProcessAPI{d: d}, remote: &inProcessAPI{d: d, veto: d.vetoRemote}}
}

// dial implements ops.Client.Dial for a context of asCaller.
func (a inProcessAPIs) dial(ctx context.Context) (grpc.ClientConnInterface, error) {
	if local, _ := ctx.Value(localCallerKey{}).(bool); local {
		return a.local.dial()
	}
	return a.remote.dial()
}

func (a inProcessAPIs) close() {
	a.local.close()
	a.remote.close()
}

type localCallerKey struct{}

const callerHeader = "swarmnet-caller-bin"

// asCaller returns the context for calls of an inProcessAPI with the rights of p.
func asCaller(ctx context.Context, p ca.Peer) context.Context {
	text, _ := json.Marshal(p) // after an error, the header is empty and the calls are refused
	ctx = context.WithValue(ctx, localCallerKey{}, p.Local)
	return metadata.AppendToOutgoingContext(ctx, callerHeader, string(text))
}

// identifyCaller gives a call the peer that asCaller has put into its header.
func identifyCaller(ctx context.Context, info *tap.Info) (context.Context, error) {
	var p ca.Peer
	if named := info.Header.Get(callerHeader); len(named) != 1 || json.Unmarshal([]byte(named[0]), &p) != nil {
		return nil, status.Error(codes.Unauthenticated, "the call names no caller")
	}
	return peer.NewContext(ctx, &peer.Peer{Addr: &net.UnixAddr{}, AuthInfo: ca.AuthInfo{Peer: p}}), nil
}

// dial returns the connection. Its first call starts the server.
func (a *inProcessAPI) dial() (grpc.ClientConnInterface, error) {
	a.start.Do(func() {
		l := bufconn.Listen(256 << 10)
		guard := rpcauth.Guard{Rules: rpcauth.API(), Admins: managerAdmins{a.d}, Audit: a.d.auditCalls(), Veto: a.veto}
		a.server = a.d.apiServer(guard, grpc.InTapHandle(identifyCaller))
		go a.server.Serve(l) //nolint:errcheck // it ends with close
		a.conn, a.err = grpc.NewClient("passthrough:///inner", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	})
	return a.conn, a.err
}

func (a *inProcessAPI) close() {
	a.start.Do(func() { a.err = errors.New("the daemon stops") })
	if a.conn != nil {
		a.conn.Close()
	}
	if a.server != nil {
		a.server.Stop()
	}
}

// managerAdmins implements rpcauth.Admins with the manager that runs at the time of each call.
type managerAdmins struct{ d *daemon }

func (a managerAdmins) RightsOf(ctx context.Context, p ca.Peer) (model.AdminRights, error) {
	m, err := a.d.manager()
	if err != nil {
		return model.AdminRights{}, err
	}
	return m.RightsOf(ctx, p)
}

func (a managerAdmins) Changed() <-chan struct{} {
	if m, err := a.d.manager(); err == nil {
		return m.Changed()
	}
	// Without a manager, report a change at once. The caller then checks the role again, which fails.
	now := make(chan struct{})
	close(now)
	return now
}
