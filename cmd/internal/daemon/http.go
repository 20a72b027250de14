package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"
)

// startHTTP opens the configured HTTP listeners and serves them in g. After an error, nothing is open or running.
func (d *daemon) startHTTP(ctx context.Context, g *errgroup.Group, socketGID int) error {
	metrics, err := d.cfg.listenMetrics()
	if err != nil {
		return err
	}
	var dockerListeners []dockerListener
	dashboard, err := listenHTTP("--web-addr", d.cfg.WebAddr)
	if err == nil {
		dockerListeners, err = d.listenDockerAPI(socketGID)
	}
	if err != nil {
		for _, l := range []net.Listener{metrics, dashboard} {
			if l != nil {
				l.Close()
			}
		}
		return err
	}
	if len(dockerListeners) > 0 {
		g.Go(func() error { return d.serveDockerAPI(ctx, dockerListeners) })
	}
	if dashboard != nil {
		g.Go(func() error { return d.serveWeb(ctx, dashboard) })
	}
	if metrics != nil {
		g.Go(func() error { return d.serveMetrics(ctx, metrics) })
	}
	return nil
}

// listenHTTP listens on the address of a flag. If the address is empty, it returns nil.
func listenHTTP(flag, addr string) (net.Listener, error) {
	if addr == "" {
		return nil, nil
	}
	host, port, err := splitHostPort(addr, noDefaultPort)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", flag, err)
	}
	if port == 0 {
		return nil, fmt.Errorf("%s: %q is not ADDRESS:PORT", flag, addr)
	}
	l, err := net.Listen("tcp", formatListenAddr(host, port))
	if err != nil {
		return nil, fmt.Errorf("%s: cannot listen on %s (%w): choose another address", flag, addr, errors.Unwrap(err))
	}
	return l, nil
}
