package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

// reconnectAfter is the pause after a connection has ended, unless a new engine starts. It outlasts a shutdown.
const reconnectAfter = time.Minute

// Run serves the engine whenever it runs, until ctx ends. On a host without an engine's socket, it creates nothing and
// has no timer.
func Run(ctx context.Context, cfg Config) error {
	appeared := make(chan struct{}, 1)
	notify := func() { wake.Up(appeared) }
	stop, err := watch(cfg.Socket, notify)
	if err != nil {
		return fmt.Errorf("cannot wait for %s: %w", cfg.Socket, err)
	}
	defer stop()
	var server *http.Server
	for refused := 0; ctx.Err() == nil; {
		var again <-chan time.Time
		if exists(cfg.Socket) && !sameFile(cfg.Socket, cfg.OwnSocket) {
			if server == nil { // a starting engine makes its socket first, and then waits for its drivers
				if server, err = serve(ctx, cfg, notify); err != nil {
					return fmt.Errorf("cannot serve the network driver: %w", err)
				}
				defer server.Shutdown(context.WithoutCancel(ctx)) // the calls end with ctx
			}
			switch err := followAwake(ctx, cfg); {
			case ctx.Err() != nil:
			case errors.Is(err, errNoEngine):
				cfg.Logger.Info("no engine of Docker to serve", "socket", cfg.Socket, "why", err)
			case err == nil: // no file tells of an engine that has its pid file elsewhere
				again = time.After(reconnectAfter)
			case !errors.Is(err, syscall.ECONNREFUSED):
				cfg.Logger.Info("Docker's engine does not answer", "err", err)
				again = time.After(reconnectAfter)
			case refused < 5: // the engine is about to listen, or has left its socket behind
				again = time.After(100 * time.Millisecond << refused)
				refused++
			}
		}
		select {
		case <-ctx.Done():
		case <-again:
		case <-appeared:
			refused = 0
		}
	}
	return nil
}

// followAwake is follow, but returns nil if a connection would start the engine.
func followAwake(ctx context.Context, cfg Config) error {
	if asleep(cfg.Socket) {
		return nil
	}
	return follow(ctx, cfg)
}

func (c Config) driverSocket() string { return filepath.Join(c.PluginDir, driverName+".sock") }

func answers(socket string) bool {
	c, err := net.Dial("unix", socket)
	if err == nil {
		c.Close()
	}
	return err == nil
}

// serve starts the driver. It calls activated when an engine first uses it.
func serve(ctx context.Context, cfg Config, activated func()) (*http.Server, error) {
	if err := os.MkdirAll(cfg.PluginDir, 0o700); err != nil {
		return nil, err
	}
	path := cfg.driverSocket()
	if answers(path) {
		return nil, fmt.Errorf("another daemon answers on %s: give one of them --docker-socket off", path)
	}
	_ = os.Remove(path) // Listen reports a file that stays
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, err
	}
	driver := newDriver(cfg.Node)
	server := &http.Server{
		BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withPeer,
		ReadHeaderTimeout: 5 * time.Second, // the daemon's stop waits for a request that has begun
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/Plugin.Activate" {
				activated()
			}
			driver.ServeHTTP(w, r)
		}),
	}
	go server.Serve(l)
	return server, nil
}

// watch calls appeared when the engine's socket or pid file is made.
func watch(socket string, appeared func()) (stop func() error, err error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "inotify")
	if err = os.MkdirAll(filepath.Dir(socket), 0o755); err == nil {
		_, err = unix.InotifyAddWatch(fd, filepath.Dir(socket), unix.IN_CREATE|unix.IN_MOVED_TO|unix.IN_MODIFY)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	go func() {
		events := make([]byte, 4096)
		for {
			n, err := f.Read(events)
			if err != nil {
				return
			}
			if bytes.Contains(events[:n], []byte(filepath.Base(socket))) || bytes.Contains(events[:n], []byte(pidFile)) {
				appeared()
			}
		}
	}()
	return f.Close, nil
}
