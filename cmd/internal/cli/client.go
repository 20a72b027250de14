package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/timing/roundtrip"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// dial returns the connection to --host. All requests of one invocation share it. A request is only repeated for
// another manager, because a user decides about a second try.
func (a *app) dial(ctx context.Context) (*grpc.ClientConn, error) {
	a.dialing.Lock()
	defer a.dialing.Unlock()
	if a.conn != nil {
		return a.conn, nil
	}
	if clientOnly && a.host == client.DefaultHost {
		return nil, usagef("which cluster? save a connection with `swarmnet context create`, or give --host")
	}
	after, err := envDuration(noticeEnv, defaultNotice)
	if err != nil {
		return nil, err
	}
	if a.sharesTerminal {
		after = 0
	}
	slow := &notices{w: a.stderr, after: after, printed: map[string]bool{}}
	expiry := &expiryWarning{a: a}
	levels := &levelGuard{}
	options := []grpc.DialOption{
		grpc.WithUnaryInterceptor(a.old.intercept), grpc.WithDisableRetry(), grpc.WithStatsHandler(expiry),
		grpc.WithChainUnaryInterceptor(levels.intercept), grpc.WithChainStreamInterceptor(levels.interceptStream),
		grpc.WithChainUnaryInterceptor(slow.intercept), grpc.WithChainStreamInterceptor(slow.interceptStream),
		grpc.WithChainUnaryInterceptor(a.relayCall), grpc.WithChainStreamInterceptor(a.relayStream),
	}
	if !strings.HasPrefix(a.host, "unix://") { // a daemon that ends closes its socket
		alive := keepalive.ClientParameters{Time: 10 * time.Second, Timeout: roundtrip.Gap}
		options = append(options, grpc.WithKeepaliveParams(alive))
	}
	c, err := client.Dial(ctx, client.Config{Host: a.host, CertPath: a.certPath, Options: options})
	if _, ok := errors.AsType[*model.FieldError](err); ok {
		return nil, usageError{err}
	}
	if err != nil {
		return nil, withLabAdvice(a.host, err)
	}
	expiry.identity = c.Identity
	a.conn, a.dialed = c.Conn, c
	return a.conn, nil
}

func (a *app) control(ctx context.Context) (pb.ControlClient, error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return nil, err
	}
	return pb.NewControlClient(conn), nil
}

// dialSocket is dial for the services of one node.
func (a *app) dialSocket(ctx context.Context) (*grpc.ClientConn, error) {
	if !a.hasNode() {
		return nil, fmt.Errorf("--host %s: this request is about one node: run the command there, "+
			"without --host and SWARMNET_HOST, or add --node if it has that flag", a.host)
	}
	return a.dial(ctx)
}

func (a *app) local(ctx context.Context) (pb.LocalClient, error) {
	conn, err := a.dialSocket(ctx)
	if err != nil {
		return nil, err
	}
	return pb.NewLocalClient(conn), nil
}
