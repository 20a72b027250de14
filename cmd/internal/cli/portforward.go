package cli

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) portForwardCmd() *cobra.Command {
	return &cobra.Command{
		Use: "port-forward SERVICE [LOCAL:]PORT…", Short: "Forward local TCP ports to a service",
		Long: `Listen on 127.0.0.1, and forward each connection to a running task of a service, until Ctrl-C. The
port need not be published, and network policies do not apply. SERVICE may also be a task or a
container. If LOCAL is 0, a free port is chosen.

While no task accepts connections, as during an update, new ones wait for up to 30 seconds. Open
connections end with their task.`,
		Example: "  swarmnet port-forward db 15432:5432\n  swarmnet port-forward web.1 3000 0:9090",
		Args:    atLeast("SERVICE", "[LOCAL:]PORT"), ValidArgsFunction: a.complete(1, serviceNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			var all []forwarder
			for _, arg := range args[1:] {
				f, err := a.listenFor(args[0], arg)
				if err != nil {
					return err
				}
				defer f.Close()
				all = append(all, f)
			}
			if _, err := a.locate(cmd.Context(), args[0], true); err != nil {
				return err
			}
			g, ctx := errgroup.WithContext(cmd.Context())
			for _, f := range all {
				fmt.Fprintf(a.stdout, "Forwarding %s to port %d of %s\n", f.Addr(), f.port, printable(f.ref))
				g.Go(func() error { return f.serve(ctx, g) })
			}
			return g.Wait()
		},
	}
}

// forwarder forwards one port.
type forwarder struct {
	*net.TCPListener
	a    *app
	ref  string
	port uint64
}

func (a *app) listenFor(ref, ports string) (forwarder, error) {
	first, second, both := strings.Cut(ports, ":")
	if !both {
		second = first
	}
	local, err := strconv.ParseUint(first, 10, 16)
	port, err2 := strconv.ParseUint(second, 10, 16)
	if cmp.Or(err, err2) != nil || port == 0 {
		return forwarder{}, usagef("%q: expected a TCP port, or LOCAL:PORT such as 15432:5432", ports)
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(local)})
	if err != nil {
		err = fmt.Errorf("%w: choose another local port, or a free one with 0:%d", err, port)
	}
	return forwarder{l, a, ref, port}, err
}

func (f forwarder) serve(ctx context.Context, g *errgroup.Group) error {
	defer context.AfterFunc(ctx, func() { f.Close() })()
	for {
		conn, err := f.AcceptTCP()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		g.Go(func() error { return f.forward(ctx, conn) })
	}
}

// forward serves one connection. It returns an error only if later ones would fail, too.
func (f forwarder) forward(ctx context.Context, conn *net.TCPConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	for began, told := time.Now(), false; time.Since(began) < leastPatience; told = true {
		stream, err := f.dial(ctx)
		connected := err == nil
		if connected {
			err = relay.Splice(conn, stream)
		}
		switch code := status.Code(err); {
		case code == codes.Unauthenticated, code == codes.PermissionDenied:
			return err
		case connected, !wake.Sleep(ctx, 4*pollPeriod):
			return nil
		case !told:
			f.a.note("a connection waits: " + ops.Message(err))
		}
	}
	return nil
}

// dial connects to one of the tasks.
func (f forwarder) dial(ctx context.Context) (relay.Stream, error) {
	tasks, err := f.a.locate(ctx, f.ref, true)
	if err != nil {
		return nil, err
	}
	t := tasks[rand.IntN(len(tasks))]
	stream, err := pb.NewTransferClient(f.a.conn).Dial(onNode(ctx, t.GetNode()))
	if err == nil {
		_, err = relay.Greet(stream, fmt.Sprint(t.GetId(), ":", f.port))
	}
	return stream, err
}
