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
)

const (
	// pidFile is beside the usual socket while the engine runs.
	pidFile = "docker.pid"
	// reconnectAfter is the pause after a connection has ended, unless a new engine starts. It outlasts a shutdown.
	reconnectAfter = time.Minute
)

// Run serves the engine whenever it runs, until ctx ends. On a host without an engine, it creates nothing and has no
// timer.
func Run(ctx context.Context, cfg Config) error {
	appeared, stop, err := watch(cfg.Socket)
	if err != nil {
		return fmt.Errorf("cannot wait for %s: %w", cfg.Socket, err)
	}
	defer stop()
	var server *http.Server
	for refused := 0; ctx.Err() == nil; {
		var again <-chan time.Time
		if running(cfg.Socket) {
			if server == nil { // a starting engine makes its socket first, and then waits for its drivers
				if server, err = serve(ctx, cfg); err != nil {
					return fmt.Errorf("cannot serve the network driver: %w", err)
				}
				defer server.Shutdown(context.WithoutCancel(ctx)) // the calls end with ctx
			}
			switch err := follow(ctx, cfg); {
			case ctx.Err() != nil:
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

// running reports whether an engine may be behind a socket. systemd keeps the usual socket while the engine is stopped,
// and a connection would start it.
func running(socket string) bool {
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	if socket == Socket && exists("/run/systemd/system") && !exists(filepath.Join(filepath.Dir(socket), pidFile)) {
		return false
	}
	return exists(socket)
}

func serve(ctx context.Context, cfg Config) (*http.Server, error) {
	if err := os.MkdirAll(cfg.PluginDir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(cfg.PluginDir, driverName+".sock")
	if c, err := net.Dial("unix", path); err == nil {
		c.Close()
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
	server := &http.Server{Handler: newDriver(cfg.Node), BaseContext: func(net.Listener) context.Context { return ctx }}
	go server.Serve(l)
	return server, nil
}

// watch sends a value when the engine's socket or pid file is made.
func watch(socket string) (appeared <-chan struct{}, stop func() error, err error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, nil, err
	}
	f := os.NewFile(uintptr(fd), "inotify")
	if err = os.MkdirAll(filepath.Dir(socket), 0o755); err == nil {
		_, err = unix.InotifyAddWatch(fd, filepath.Dir(socket), unix.IN_CREATE|unix.IN_MOVED_TO|unix.IN_MODIFY)
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	out := make(chan struct{}, 1)
	go func() {
		events := make([]byte, 4096)
		for {
			n, err := f.Read(events)
			if err != nil {
				return
			}
			if bytes.Contains(events[:n], []byte(filepath.Base(socket))) || bytes.Contains(events[:n], []byte(pidFile)) {
				select {
				case out <- struct{}{}:
				default:
				}
			}
		}
	}()
	return out, f.Close, nil
}
