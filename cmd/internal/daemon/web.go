package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/client/dashboard"
	"github.com/swarmnet/swarmnet/model"
)

// serveWeb serves the dashboard until ctx ends. Unless l is on loopback, it requires TLS and an admin certificate.
func (d *daemon) serveWeb(ctx context.Context, l net.Listener) error {
	defer l.Close()
	socket, err := filepath.Abs(d.cfg.SocketPath)
	if err != nil {
		return err
	}
	c, err := client.Dial(ctx, client.Config{Host: "unix://" + socket})
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	defer c.Close()
	cfg, scheme := dashboard.Config{Conn: c.Conn, Logger: d.log}, "http"
	if addr, ok := l.Addr().(*net.TCPAddr); !ok || !addr.IP.IsLoopback() {
		l, scheme = tls.NewListener(l, &tls.Config{GetConfigForClient: d.adminTLS}), "https"
		cfg.Admit = d.admitBrowser
		cfg.HasName = func(host string) bool { // the names that a request's Host header may have
			m := d.currentMember()
			return m != nil && m.id.ValidFor(host)
		}
	}
	d.log.Info("serving the dashboard", "url", scheme+"://"+l.Addr().String())
	return dashboard.Serve(ctx, l, cfg)
}

// adminTLS returns the configuration for one connection, because the node's cluster and role may change.
func (d *daemon) adminTLS(*tls.ClientHelloInfo) (*tls.Config, error) {
	m := d.currentMember()
	if m == nil || m.id.Role() != model.RoleManager {
		return nil, errors.New("only a manager serves admins over HTTPS")
	}
	return m.id.AdminHTTPS(), nil
}

// admitBrowser checks that the holder of a browser's certificate may call a gRPC method, and returns the context for
// that call. The role must be checked here, because the page gets its data through the local socket, which knows no
// roles.
func (d *daemon) admitBrowser(r *http.Request, method string) (context.Context, context.CancelFunc, error) {
	m := d.currentMember()
	mgr, err := d.manager()
	if err != nil || m == nil {
		return nil, nil, status.Error(codes.Unavailable, "no manager runs on this node at present")
	}
	p, err := m.id.Client(*r.TLS)
	if err != nil {
		return nil, nil, err
	}
	p.From, _, _ = net.SplitHostPort(r.RemoteAddr)
	return mgr.Guard().Admit(r.Context(), p, method)
}
