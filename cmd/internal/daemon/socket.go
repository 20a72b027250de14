package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/internal/linux/keeper"
)

// The keeper is a small process that holds the daemon's unix sockets open while no daemon runs, and passes them to the
// next one. So a container that has mounted a socket can still use it after a restart of the daemon. See package
// keeper.

// These are the names of the local API's socket and of the keeper's directory in the run directory.
const (
	socketName = "swarmnet.sock"
	keeperName = "socket-keeper"
)

// keeperConfig describes all sockets that a daemon may have. Older daemons know no keeper, but they replace or remove
// the link to the data directory. That link is the Witness: the keeper ends when it changes.
func (c Config) keeperConfig() keeper.Config {
	inRunDir := func(name string) string { return filepath.Join(absPath(c.RunDir), name) }
	paths := map[string]string{socketName: absPath(c.SocketPath)}
	for name := range dockerSockets {
		paths[name] = inRunDir(name)
	}
	return keeper.Config{
		Dir: inRunDir(keeperName), Main: socketName, Witness: inRunDir(dataDirLink), Logger: c.Logger, Paths: paths,
	}
}

// localSockets are the daemon's unix sockets.
type localSockets struct {
	*keeper.Sockets
	cfg              keeper.Config
	hostShuttingDown atomic.Bool // no daemon follows, so the keeper must end, too
}

func (s *localSockets) close() {
	s.Close()
	if s.hostShuttingDown.Load() {
		_ = keeper.Remove(s.cfg) // an error does not matter, because the host goes down
	}
}

// listenLocal opens the unix sockets, which only root may use. It takes over those of a daemon that has ended, but not
// of a running one.
func (c Config) listenLocal() (*localSockets, error) {
	if len(c.SocketPath) > keeper.MaxPath {
		return nil, fmt.Errorf("cannot listen on %s: a socket's path has at most %d bytes: give another with --socket",
			c.SocketPath, keeper.MaxPath)
	}
	if err := os.MkdirAll(filepath.Dir(c.SocketPath), 0o755); err != nil {
		return nil, fmt.Errorf("cannot make the run directory: %w", err)
	}
	cfg, wanted := c.keeperConfig(), []string{socketName}
	if c.DockerAPI != dockerOff {
		wanted = append(wanted, dockerSocketNames()...)
	}
	if slices.ContainsFunc(wanted[1:], func(name string) bool { return cfg.Paths[name] == cfg.Paths[socketName] }) {
		return nil, fmt.Errorf("--socket %s is a socket of Docker's API: choose another", c.SocketPath)
	}
	s, err := keeper.Open(cfg, wanted...)
	if used, ok := errors.AsType[keeper.InUseError](err); ok && string(used) != cfg.Paths[socketName] {
		err = fmt.Errorf("%w: give this one another --run-dir, or --docker-api off", err)
	} else if ok {
		err = fmt.Errorf("%w: stop it first, or give this one another --run-dir", err)
	}
	return &localSockets{Sockets: s, cfg: cfg}, err
}

// removeKeeper ends the keeper of a daemon that has ended.
func (c Config) removeKeeper() error { return keeper.Remove(c.keeperConfig()) }

// serveGRPC runs a gRPC server on l until ctx ends. Then it gives the current calls a moment to finish.
func serveGRPC(ctx context.Context, s *grpc.Server, l net.Listener) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		// Serve returns ErrServerStopped if the server was stopped before.
		if err := s.Serve(l); !errors.Is(err, grpc.ErrServerStopped) {
			return err
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		stop := time.AfterFunc(time.Second, s.Stop)
		defer stop.Stop()
		s.GracefulStop()
		return nil
	})
	return g.Wait()
}
