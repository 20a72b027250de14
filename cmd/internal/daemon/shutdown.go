package daemon

import (
	"cmp"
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
	// finishTimeout limits the wait until the tasks' connections have sent their remaining data, whatever the tasks'
	// grace periods.
	finishTimeout = 5 * time.Minute
)

// ShutdownResult describes the work of Shutdown.
type ShutdownResult struct {
	NotDrained string // why the daemon has not drained the workloads; empty if it has
}

// Shutdown prepares the end of the host, in three steps:
//  1. The daemon drains the workloads.
//  2. Each workload is stopped with its own signal and grace period.
//  3. The daemon waits until their connections have sent the remaining data, and closes the published ports.
//
// If the daemon does not answer, only the second step is done. Shutdown returns when all workloads have ended.
func Shutdown(ctx context.Context, cfg Config) (ShutdownResult, error) {
	var r ShutdownResult
	cfg, err := cfg.withDefaults()
	if err != nil {
		return r, err
	}
	if _, err := os.ReadDir(cfg.RunDir); errors.Is(err, fs.ErrPermission) { // only tests this user's permission
		return r, err
	}
	if err := requestShutdown(ctx, cfg.SocketPath, drainTimeout, &pb.ShutdownRequest{}); err != nil {
		r.NotDrained = status.Convert(err).Message()
		if status.Code(err) == codes.Unavailable {
			// No daemon runs that could end the keeper, the process that holds its sockets open for the next daemon. An
			// error does not matter, because the host goes down.
			_ = cfg.removeKeeper()
		}
		_, err := agent.StopWorkloads(ctx, cfg.RunDir)
		return r, err
	}
	for stopped := 1; stopped > 0; { // repeat until none is left, because a start may have been under way
		if stopped, err = agent.StopWorkloads(ctx, cfg.RunDir); err != nil || ctx.Err() != nil {
			return r, cmp.Or(err, ctx.Err())
		}
	}
	// The workloads have ended, so the host may go down even without an answer.
	_ = requestShutdown(ctx, cfg.SocketPath, finishTimeout, &pb.ShutdownRequest{Finish: true})
	return r, nil
}

func requestShutdown(ctx context.Context, socket string, timeout time.Duration, req *pb.ShutdownRequest) error {
	conn, err := grpc.NewClient("unix://"+absPath(socket), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err = pb.NewHostClient(conn).Shutdown(ctx, req)
	return err
}

type hostServer struct {
	pb.UnimplementedHostServer
	d *daemon
}

func (s hostServer) Shutdown(ctx context.Context, req *pb.ShutdownRequest) (*pb.ShutdownResponse, error) {
	a, err := s.d.awaitAgent(ctx)
	if err != nil {
		return nil, err
	}
	if req.GetFinish() {
		a.FinishShutdown(ctx)
		return &pb.ShutdownResponse{}, nil
	}
	s.d.log.Info("this host shuts down: stopping its tasks and sandboxes")
	s.d.sockets.hostShuttingDown.Store(true)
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
	announceCtx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if err := a.AnnounceStop(announceCtx, announceTimeout); err != nil {
		m.log.Info("the managers do not know that this daemon stops", "err", err)
	}
	handOverCtx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if mgr := m.manager.Load(); mgr != nil {
		if err := mgr.HandOver(handOverCtx); err != nil {
			m.log.Info("cannot hand over the leadership", "err", err)
		}
	}
}
