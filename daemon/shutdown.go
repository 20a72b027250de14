package daemon

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// announceTimeout limits each of the two steps before the daemon stops: see announceStop.
	announceTimeout = 2 * time.Second
	// drainTimeout limits the time for which Shutdown waits for the daemon. It is above the sum of the agent's limits.
	drainTimeout = 75 * time.Second
)

// ShutdownResult describes the work of Shutdown.
type ShutdownResult struct {
	NotDrained string // why the daemon has not drained the workloads; empty if it has
}

// Shutdown prepares the end of the host. The daemon drains the workloads, if it runs. Then each is stopped with its own
// signal and grace period. Shutdown returns when all have ended.
func Shutdown(ctx context.Context, cfg Config) (ShutdownResult, error) {
	var r ShutdownResult
	cfg, err := cfg.withDefaults()
	if err != nil {
		return r, err
	}
	if _, err := os.ReadDir(cfg.RunDir); errors.Is(err, fs.ErrPermission) {
		return r, err
	}
	if err := askToDrain(ctx, cfg.SocketPath); err != nil {
		r.NotDrained = status.Convert(err).Message()
		if status.Code(err) == codes.Unavailable {
			_ = cfg.removeKeeper() // the end of the host removes the rest
		}
	}
	for ctx.Err() == nil { // a start may have been under way
		if n, err := agent.StopWorkloads(ctx, cfg.RunDir); n == 0 || err != nil || r.NotDrained != "" {
			return r, err
		}
	}
	return r, ctx.Err()
}

func askToDrain(ctx context.Context, socket string) error {
	conn, err := grpc.NewClient("unix://"+absolute(socket), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	_, err = pb.NewHostClient(conn).Shutdown(ctx, &pb.ShutdownRequest{})
	return err
}

type hostServer struct {
	pb.UnimplementedHostServer
	d *daemon
}

func (s hostServer) Shutdown(ctx context.Context, _ *pb.ShutdownRequest) (*pb.ShutdownResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	s.d.log.Info("this host shuts down: stopping its tasks and sandboxes")
	s.d.sockets.final.Store(true)
	a.Shutdown(context.WithoutCancel(ctx)) // a client that gives up must not cut the draining short
	return &pb.ShutdownResponse{}, nil
}

// announceStop tells the managers that the daemon stops, and hands over the leadership. The node's own manager still
// runs, because the quorum may need it.
func (d *daemon) announceStop(ctx context.Context) {
	d.mu.Lock()
	a, m := d.agent, d.member
	d.mu.Unlock()
	if a == nil || m == nil {
		return
	}
	first, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if err := a.AnnounceStop(first, announceTimeout); err != nil {
		m.log.Info("the managers do not know that this daemon stops", "err", err)
	}
	second, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if mgr := m.manager.Load(); mgr != nil {
		if err := mgr.HandOver(second); err != nil {
			m.log.Info("cannot hand over the leadership", "err", err)
		}
	}
}
