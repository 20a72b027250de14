package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/client/docker/dockerapi"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/rpc/readonly"
	"github.com/swarmnet/swarmnet/internal/timing/boottime"
)

// These are the names of the sockets of Docker's API in the run directory.
const (
	dockerSocketName         = "docker.sock"
	dockerROSocketName       = "docker-ro.sock"
	dockerObserverSocketName = "docker-observer.sock"
)

// dockerSockets has the rights that each of them gives.
var dockerSockets = map[string]ca.SocketAccess{
	dockerSocketName: ca.SocketFull, dockerROSocketName: ca.SocketReadOnly, dockerObserverSocketName: ca.SocketObserver,
}

func dockerSocketNames() []string { return slices.Sorted(maps.Keys(dockerSockets)) }

// dockerListener is a listener of Docker's API.
type dockerListener struct {
	net.Listener
	access ca.SocketAccess // for a local socket
}

// listenDockerAPI opens the configured listeners of Docker's API. After an error, none is open.
func (d *daemon) listenDockerAPI(gid int) (listeners []dockerListener, err error) {
	defer func() {
		for _, l := range listeners {
			if err != nil {
				l.Close()
			}
		}
	}()
	if l, err := listenHTTP("--docker-api-addr", d.cfg.DockerAPIAddr); err != nil {
		return nil, err
	} else if l != nil { // nil if no address is configured
		secure := tls.NewListener(l, &tls.Config{GetConfigForClient: d.adminTLS})
		listeners = append(listeners, dockerListener{Listener: secure})
	}
	if d.cfg.DockerAPI == dockerOff {
		return listeners, nil
	}
	for name, access := range dockerSockets {
		listeners = append(listeners, dockerListener{d.sockets.Listener(name), access})
		if gid != noGroup {
			if err := giveToGroup(filepath.Join(d.cfg.RunDir, name), gid, 0o660); err != nil {
				return listeners, err
			}
		}
	}
	return listeners, nil
}

// serveDockerAPI serves Docker's API until ctx ends. To save memory, it builds the handler only at the first request.
func (d *daemon) serveDockerAPI(ctx context.Context, listeners []dockerListener) error {
	apis := newInProcessAPIs(d)
	defer apis.close()
	handler := sync.OnceValue(func() http.Handler {
		options := dockerapi.Options{Host: readHostInfo, OCIRuntime: d.cfg.OCIRuntime, RefusedWrite: d.noteRefusedWrite}
		return dockerapi.Handler(ops.Client{Dial: apis.dial}, options)
	})
	g, ctx := errgroup.WithContext(ctx)
	for _, l := range listeners {
		type callerKey struct{}
		s := &http.Server{
			ReadHeaderTimeout: 30 * time.Second, MaxHeaderBytes: 256 << 10,
			ErrorLog:    slog.NewLogLogger(d.log.Handler(), slog.LevelDebug), // strangers can cause TLS errors
			BaseContext: func(net.Listener) context.Context { return ctx },
			// Identify the caller once for each connection, at its first request. The TLS handshake has not happened
			// yet here.
			ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
				if l.access == ca.SocketObserver {
					ctx = context.WithValue(ctx, observerKey{}, conn)
				}
				return context.WithValue(ctx, callerKey{}, sync.OnceValues(func() (ca.Peer, error) {
					return d.callerOf(conn, l.access)
				}))
			},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				p, err := r.Context().Value(callerKey{}).(func() (ca.Peer, error))()
				if err != nil {
					http.Error(w, "the caller is not known: "+err.Error(), http.StatusUnauthorized)
					return
				}
				// readonly.Handler only catches panics. The caller's rights are checked in each gRPC call.
				readonly.Handler(handler(), d.log).ServeHTTP(w, r.WithContext(asCaller(r.Context(), p)))
			}),
		}
		g.Go(func() error {
			defer context.AfterFunc(ctx, func() { s.Close() })()
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("cannot serve Docker's API: %w", err)
			}
			return nil
		})
	}
	return g.Wait()
}

// observerKey is the key of the connection in the context of a request through a read-only bind of the socket.
type observerKey struct{}

// noteRefusedWrite tells the agent that a task has tried to write through such a bind. Otherwise only the task's own log
// would show that its backups or updates fail.
func (d *daemon) noteRefusedWrite(ctx context.Context, route string) {
	conn, ok := ctx.Value(observerKey{}).(*net.UnixConn)
	if !ok {
		return
	}
	cred, err := rawfd.Peer(conn)
	if err != nil {
		return
	}
	a, err := d.awaitAgent(ctx)
	if err != nil {
		return
	}
	if t, ok := a.TaskOf(int(cred.Pid)); ok {
		a.NoteRefusedWrite(t.ID, route)
	}
}

// callerOf returns the holder of a connection's certificate, or the user of a local socket. Whoever may open a local
// socket has its rights.
func (d *daemon) callerOf(conn net.Conn, access ca.SocketAccess) (ca.Peer, error) {
	secure, ok := conn.(*tls.Conn)
	if !ok {
		from, err := d.userOf(conn)
		return ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin}, Local: true, Access: access, From: from}, err
	}
	m := d.currentMember()
	if m == nil {
		return ca.Peer{}, errors.New("this node has left its cluster")
	}
	p, err := m.id.Client(secure.ConnectionState())
	p.From, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	return p, err
}

func readHostInfo() dockerapi.Host {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // it fails only for a bad pointer
	return dockerapi.Host{
		Arch: runtime.GOARCH, CPUs: runtime.NumCPU(), Memory: uint64(info.Totalram) * uint64(info.Unit),
		Uptime: time.Duration(boottime.Now()),
	}
}
