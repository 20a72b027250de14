package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
)

// segment is the maximum size of a TCP segment between nodes, in bytes. With its headers it fits into 1,280 bytes,
// which every path must carry (RFC 8200 section 5). Connections between nodes must not depend on larger packets getting
// through.
const segment = 1220

// openListener opens the manager's listener, whose address is the default for others.
func (m *Manager) openListener() error {
	l, err := listen(m.cfg.ListenAddr)
	if err != nil {
		return fmt.Errorf("cannot listen on %s: %w", m.cfg.ListenAddr, err)
	}
	m.listener = l
	m.cfg.AdvertiseAddr = cmp.Or(m.cfg.AdvertiseAddr, l.Addr().String())
	return nil
}

// listen opens the listener of the API. The option TCP_MAXSEG applies to both directions of its connections (tcp(7)).
func listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var serr error
		if err := c.Control(func(fd uintptr) { serr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, segment) }); err != nil {
			return err
		}
		return serr
	}}
	return lc.Listen(context.Background(), "tcp", addr)
}

// secondAdvertised returns the address at which others reach Config.SecondAddr, or "".
func (m *Manager) secondAdvertised() string {
	host, _, _ := net.SplitHostPort(m.cfg.AdvertiseAddr)
	_, port, _ := net.SplitHostPort(m.cfg.SecondAddr)
	if host == "" || port == "" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// serveSecond serves at Config.SecondAddr until s stops.
func (m *Manager) serveSecond(s *grpc.Server) {
	if m.cfg.SecondAddr == "" {
		return
	}
	l, err := listen(m.cfg.SecondAddr)
	if err == nil {
		err = s.Serve(l)
	}
	if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		m.log.Warn("nodes can join only at the first address: free the port, and restart the daemon",
			"first", m.cfg.AdvertiseAddr, "second", m.cfg.SecondAddr, "err", err)
	}
}
