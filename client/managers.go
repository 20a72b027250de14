package client

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/failover"
)

// dialManagers returns a connection whose calls go to a manager that can serve them.
func dialManagers(addrs []string, opts []grpc.DialOption) (*grpc.ClientConn, error) {
	// By default, a manager that has been down for long is tried only every two minutes.
	retry := backoff.DefaultConfig
	retry.MaxDelay = 5 * time.Second
	opts = slices.Insert(opts, 0, grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: retry, MinConnectTimeout: 20 * time.Second,
	}))
	dial := func(addr string, more ...grpc.DialOption) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+strings.ReplaceAll(addr, "%", "%25"), slices.Concat(opts, more)...)
	}
	if len(addrs) == 1 {
		return dial(addrs[0])
	}
	var conns []*grpc.ClientConn
	closeAll := func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
	for _, addr := range addrs {
		conn, err := dial(addr)
		if err != nil {
			closeAll()
			return nil, err
		}
		conns = append(conns, conn)
	}
	front, err := dial(addrs[0], failover.New(conns, isIdempotent).Options()...) // it never connects itself
	if err != nil {
		closeAll()
		return nil, err
	}
	go func() {
		defer closeAll()
		for state := front.GetState(); state != connectivity.Shutdown; state = front.GetState() {
			front.WaitForStateChange(context.Background(), state)
		}
	}()
	return front, nil
}

// credentials returns those of the admin certificate. They note whether the last manager's certificate was refused,
// because gRPC reports that like a lost connection.
func (c *Client) credentials() grpc.DialOption {
	config := c.Identity.ClientTLS()
	verify := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		err := verify(s)
		c.distrusts.Store(err != nil)
		return err
	}
	return grpc.WithTransportCredentials(credentials.NewTLS(config))
}

// isTemporary reports whether a call that has failed may succeed later.
func (c *Client) isTemporary(err error) bool {
	wrongCluster := c.distrusts.Load() && strings.Contains(status.Convert(err).Message(), "authentication handshake")
	return (status.Code(err) == codes.Unavailable && !wrongCluster) || InfoOf(err).Reason == "LOCKED"
}
