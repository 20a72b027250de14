package process

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/overlay/dns/redirect"
)

// dnsSockets is the number of the resolver's sockets. A further file keeps the redirection to them.
const dnsSockets = 2

// openDNS returns the files of a resolver that answers at an address.
func openDNS(asked netip.AddrPort) ([]*os.File, error) {
	at, keep, err := redirect.Resolver(asked)
	if err != nil {
		return nil, fmt.Errorf("resolver on %s: %w", asked, err)
	}
	files, err := listenDNS(at)
	if keep != nil {
		files = append(files, keep)
	}
	if err != nil {
		closeAll(files)
		return nil, err
	}
	return files, nil
}

// greet sends the record and the resolver's files to a new client. The redirection follows in an empty message,
// because daemons of older versions accept only the sockets in the first one. They ignore the second.
func (s *shim) greet(c *net.UnixConn) error {
	if len(s.dns) <= dnsSockets {
		return send(c, message{Record: &s.rec}, s.dns...)
	}
	if err := send(c, message{Record: &s.rec, MoreFiles: true}, s.dns[:dnsSockets]...); err != nil {
		return err
	}
	return send(c, message{}, s.dns[dnsSockets:]...)
}

// listenDNS opens the UDP and TCP sockets of the resolver in the network namespace of the calling process. While no
// daemon reads them, they store about 200 KB of UDP queries and 128 connections.
func listenDNS(at netip.AddrPort) ([]*os.File, error) {
	udp, err := bound(at, unix.SOCK_DGRAM)
	if err != nil {
		return nil, fmt.Errorf("resolver on udp %s: %w", at, err)
	}
	tcp, err := bound(at, unix.SOCK_STREAM)
	if err == nil {
		if err = unix.Listen(int(tcp.Fd()), 128); err != nil {
			tcp.Close()
		}
	}
	if err != nil {
		udp.Close()
		return nil, fmt.Errorf("resolver on tcp %s: %w", at, err)
	}
	return []*os.File{udp, tcp}, nil
}

func bound(at netip.AddrPort, kind int) (*os.File, error) {
	family, addr := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Port: int(at.Port())})
	if at.Addr().Is4() {
		addr.(*unix.SockaddrInet4).Addr = at.Addr().As4()
	} else {
		family, addr = unix.AF_INET6, &unix.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16()}
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if kind == unix.SOCK_STREAM {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			unix.Close(fd)
			return nil, err
		}
	}
	if err := bindFreed(fd, addr); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "dns"), nil
}

// bindFreed binds an address that was just released.
func bindFreed(fd int, addr unix.Sockaddr) error {
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		if err := unix.Bind(fd, addr); err != unix.EADDRINUSE || time.Since(began) > hostport.FreedWithin {
			return err
		}
	}
}
