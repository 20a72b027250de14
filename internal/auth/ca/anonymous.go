package ca

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/swarmnet/swarmnet/internal/rpc/connlimit"
)

// Limits for connections that have shown no certificate of the cluster. A join needs two calls and about 4 KiB.
const (
	maxAnonymousConns = 1024
	maxAnonymousBytes = 64 << 10
	maxAnonymousTime  = 30 * time.Second
	maxAnonymousCalls = 8 // at a time on one connection
)

// limitAnonymous returns the options of a server with creds and with these limits.
func limitAnonymous(creds credentials.TransportCredentials) []grpc.ServerOption {
	pool := &connlimit.Pool{Conns: maxAnonymousConns, Bytes: maxAnonymousBytes, Time: maxAnonymousTime}
	calls := &anonymousCalls{open: map[string]int{}}
	return []grpc.ServerOption{grpc.Creds(limitedCreds{creds, pool}), grpc.InTapHandle(calls.admit)}
}

// limitedCreds limit each connection until it has shown a certificate. A listener cannot do that, because gRPC sets
// TCP_USER_TIMEOUT only on a plain *net.TCPConn.
type limitedCreds struct {
	credentials.TransportCredentials
	pool *connlimit.Pool
}

func (c limitedCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	limited, ok := c.pool.Add(raw)
	if !ok {
		return nil, nil, fmt.Errorf("%d connections are not authenticated yet", c.pool.Conns)
	}
	conn, info, err := c.TransportCredentials.ServerHandshake(limited)
	if err != nil || !anonymous(info) {
		limited.Release()
	}
	if known, ok := info.(AuthInfo); ok {
		known.conn = raw
		info = known
	}
	return conn, info, err
}

func (c limitedCreds) Clone() credentials.TransportCredentials {
	return limitedCreds{c.TransportCredentials.Clone(), c.pool}
}

func anonymous(info credentials.AuthInfo) bool {
	known, ok := info.(AuthInfo)
	return !ok || known.Peer.Kind == KindNone
}

// anonymousCalls counts the open calls of anonymous connections, by the client's address and port.
type anonymousCalls struct {
	mu   sync.Mutex
	open map[string]int
}

// admit runs before a call gets a goroutine. Interceptors only run when its request has arrived.
func (a *anonymousCalls) admit(ctx context.Context, _ *tap.Info) (context.Context, error) {
	p, ok := peer.FromContext(ctx)
	if !ok || !anonymous(p.AuthInfo) {
		return ctx, nil
	}
	client := p.Addr.String()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open[client] >= maxAnonymousCalls {
		return ctx, status.Errorf(codes.ResourceExhausted,
			"a connection without a certificate may have %d calls at a time", maxAnonymousCalls)
	}
	a.open[client]++
	context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.open[client]--
		if a.open[client] == 0 {
			delete(a.open, client)
		}
	})
	return ctx, nil
}
