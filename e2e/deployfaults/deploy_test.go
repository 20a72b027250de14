package deployfaults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// command is one `stack deploy --prune` with all managers in --host.
type command struct {
	*cluster
	release *release
	// onCall gets each call before its request is sent. It may be nil.
	onCall func(manager, method string)
	muted  sync.Map // the addresses of the managers whose answers are lost
}

var errHangs = errors.New("the deploy has not ended")

func (c *command) run() error {
	ctx, cancel := context.WithTimeoutCause(c.t.Context(), 2*testwait.Limit, errHangs)
	defer cancel()
	c.workloads.watch(c.release)
	err := c.deploy(ctx)
	c.t.Logf("the deploy of %s returns %v", c.release.tag, err)
	if ctx.Err() != nil {
		c.t.Error(context.Cause(ctx))
	}
	return err
}

func (c *command) deploy(ctx context.Context) error {
	s, err := c.release.read(c.certPath)
	if err != nil {
		return err
	}
	conn, err := client.Dial(ctx, client.Config{
		Host: strings.Join(c.addrs(), ","), CertPath: c.certPath,
		Options: []grpc.DialOption{grpc.WithDisableRetry(), grpc.WithStatsHandler(c), grpc.WithContextDialer(c.dial)},
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	note := func(line string) { c.t.Log(c.release.tag+":", line) }
	api := ops.Client{
		Dial:   func(context.Context) (grpc.ClientConnInterface, error) { return conn.Conn, nil },
		Remote: errors.New("there is no node"), Retrying: note,
	}
	plan, err := stack.NewPlan(ctx, api, s, stack.Options{Prune: true, Resolve: stack.ResolveAlways})
	if err != nil {
		return err
	}
	var last sync.Map
	defer last.Range(func(service, status any) bool {
		note(fmt.Sprint(service, ": ", status))
		return true
	})
	show := func(service, status string) { last.Store(service, status) }
	return plan.Deploy(ctx, stack.Progress{Begin: func(stack.Change) {}, Show: show, End: show, Note: note, Warn: note})
}

func (c *command) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	return mutableConn{conn, &c.muted}, err
}

// mutableConn drops what a muted manager sends.
type mutableConn struct {
	net.Conn
	muted *sync.Map
}

func (c mutableConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if _, isMuted := c.muted.Load(c.RemoteAddr().String()); !isMuted {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}

// HandleRPC implements stats.Handler, which sees the calls after failover has chosen their manager.
func (c *command) HandleRPC(_ context.Context, event stats.RPCStats) {
	header, ok := event.(*stats.OutHeader)
	if ok && c.onCall != nil && strings.HasPrefix(header.FullMethod, "/swarmnet.") {
		c.onCall(header.RemoteAddr.String(), path.Base(header.FullMethod))
	}
}

func (*command) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*command) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*command) HandleConn(context.Context, stats.ConnStats)                       {}
