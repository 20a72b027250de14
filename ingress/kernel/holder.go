package kernel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/linux/hostport"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
	"github.com/swarmnet/swarmnet/model"
)

// Holder binds the published ports in the host's namespace. So no other program can bind them later. If another
// program has a port already, the bind fails, and we leave its traffic alone. The sockets receive no traffic, because
// nftables translates it before.
type Holder struct {
	ns string

	mu         sync.Mutex
	held       map[ingress.PortKey]io.Closer
	degraded   map[ingress.PortKey]error
	releasedAt map[uint16]time.Time // when a socket with this port was closed
}

// NewHolder returns a holder for the namespace at a path. An empty path means the caller's namespace.
func NewHolder(ns string) *Holder {
	return &Holder{
		ns:         ns,
		held:       map[ingress.PortKey]io.Closer{},
		degraded:   map[ingress.PortKey]error{},
		releasedAt: map[uint16]time.Time{},
	}
}

// Hold binds the ports that are not bound yet, and returns all ports that are bound now. Degraded has the reasons for
// the others.
func (h *Holder) Hold(ports []ingress.Port) ([]ingress.Port, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.degraded)
	if !slices.ContainsFunc(ports, func(p ingress.Port) bool { return h.held[p.Key()] == nil }) {
		return ports, nil
	}
	h.releaseReplaced(ports)
	var out []ingress.Port
	err := netns.Do(h.ns, func() error {
		for _, p := range ports {
			k := p.Key()
			if h.held[k] == nil {
				sock, err := h.openSocket(p)
				if err != nil {
					h.degraded[k] = h.explainBindError(k, err)
					continue
				}
				h.held[k] = sock
			}
			out = append(out, p)
		}
		return nil
	})
	return out, err
}

// openSocket returns the socket that holds a port. The caller has locked h.mu and entered the host's namespace.
func (h *Holder) openSocket(p ingress.Port) (io.Closer, error) {
	if p.BoundElsewhere { // a container engine binds it, and we only forward it
		return noSocket{}, nil
	}
	k := p.Key()
	// A floating IP may be on another node. A private port opens as soon as the host gets an address in its subnet, but
	// a new IPv6 address is tentative at first, and a plain bind fails.
	mayLackAddr := p.Floating || p.IsPrivate()
	sock, err := bindPort(k, mayLackAddr)
	// A child process may still have a copy of a socket that was just closed: see hostport.FreedWithin.
	for errors.Is(err, syscall.EADDRINUSE) && time.Since(h.releasedAt[k.Published]) < hostport.FreedWithin {
		time.Sleep(time.Millisecond)
		sock, err = bindPort(k, mayLackAddr)
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		// If other programs have the port only on loopback addresses, we can hold it on all others.
		if partial := h.bindExceptLoopback(k); partial != nil {
			return partial, nil
		}
	}
	return sock, err
}

// releaseReplaced closes the sockets that are no longer wanted, and whose port number is wanted at another address.
// Otherwise a port that becomes private, or public, would conflict with its own old socket.
func (h *Holder) releaseReplaced(ports []ingress.Port) {
	wanted, unbound := make(map[ingress.PortKey]bool, len(ports)), map[protoPort]bool{}
	for _, p := range ports {
		wanted[p.Key()] = true
		if h.held[p.Key()] == nil {
			unbound[protoPort{p.Protocol, p.Published}] = true
		}
	}
	for k := range h.held {
		if !wanted[k] && unbound[protoPort{k.Protocol, k.Published}] {
			h.release(k)
		}
	}
}

func (h *Holder) release(k ingress.PortKey) {
	h.held[k].Close()
	h.releasedAt[k.Published] = time.Now()
	delete(h.held, k)
}

// planHold is the dry run of Hold, and returns the ports that Hold would return. It adds to p the sockets that Hold
// would open, and those that Release would close. A degraded port is not added, because Degraded reports it already.
func (h *Holder) planHold(p *plan.Plan, ports []ingress.Port) (out []ingress.Port) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wanted := map[ingress.PortKey]bool{}
	for _, port := range ports {
		k := port.Key()
		wanted[k] = true
		if h.degraded[k] != nil {
			continue
		}
		if h.held[k] == nil {
			p.Add("socket %s", k)
		}
		out = append(out, port)
	}
	byName := func(a, b ingress.PortKey) int { return strings.Compare(a.String(), b.String()) }
	for _, k := range slices.SortedFunc(maps.Keys(h.held), byName) {
		if !wanted[k] {
			p.Remove("socket %s", k)
		}
	}
	return out
}

// Release closes the sockets of all ports that are not in wanted. All of wanted must be held, as Hold's result is.
func (h *Holder) Release(wanted []ingress.Port) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(wanted) == len(h.held) { // wanted is a subset, so nothing else is held
		return
	}
	keep := map[ingress.PortKey]bool{}
	for _, p := range wanted {
		keep[p.Key()] = true
	}
	maps.DeleteFunc(h.releasedAt, func(_ uint16, at time.Time) bool { return time.Since(at) >= hostport.FreedWithin })
	for k := range h.held {
		if !keep[k] {
			h.release(k)
		}
	}
}

// Held returns the bound ports, in no particular order.
func (h *Holder) Held() []ingress.PortKey {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.held))
}

// Degraded returns the ports that this node cannot publish, with the reasons.
func (h *Holder) Degraded() map[ingress.PortKey]error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.degraded)
}

// bindPort binds a port. If mayLackAddr is set, the host need not have its address, as with a floating IP.
func bindPort(k ingress.PortKey, mayLackAddr bool) (io.Closer, error) {
	k.HostIP = k.BindAddr()
	host := ""
	if k.HostIP.IsValid() {
		host = k.HostIP.String()
	}
	only := map[ingress.Family]string{ingress.OnlyIPv4: "4", ingress.OnlyIPv6: "6"}[k.Family]
	addr := net.JoinHostPort(host, strconv.Itoa(int(k.Published)))
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if controlErr := c.Control(func(fd uintptr) { err = setFreeBind(int(fd), mayLackAddr) }); controlErr != nil {
			return controlErr
		}
		return err
	}}
	switch k.Protocol {
	case model.TCP:
		// Bind the port but do not listen. Until the rules exist, clients then get a refusal and need not wait.
		sock, err := bindTCP(k, mayLackAddr)
		if errors.Is(err, syscall.EADDRINUSE) {
			// The address may only be in use by connections in TIME_WAIT. A listener, which sets SO_REUSEADDR, can
			// still bind it.
			return lc.Listen(context.Background(), "tcp"+only, addr)
		}
		return sock, err
	case model.UDP:
		return lc.ListenPacket(context.Background(), "udp"+only, addr)
	}
	return bindSCTP(k, mayLackAddr)
}

// setFreeBind lets a socket of either family bind an address that the host lacks, if on is set.
func setFreeBind(fd int, on bool) error {
	if !on {
		return nil
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
}

// bindTCP binds a port without SO_REUSEADDR. Then no other program can bind it, with or without that option.
func bindTCP(k ingress.PortKey, mayLackAddr bool) (io.Closer, error) {
	family := unix.AF_INET6 // the wildcard address of both families
	if k.HostIP.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if errors.Is(err, unix.EAFNOSUPPORT) && !k.HostIP.IsValid() {
		family = unix.AF_INET
		fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	}
	if err != nil {
		return nil, err
	}
	var sa unix.Sockaddr
	if family == unix.AF_INET {
		sa4 := &unix.SockaddrInet4{Port: int(k.Published)}
		if k.HostIP.IsValid() {
			sa4.Addr = k.HostIP.As4()
		}
		sa = sa4
	} else {
		sa6 := &unix.SockaddrInet6{Port: int(k.Published)}
		if k.HostIP.IsValid() {
			sa6.Addr = k.HostIP.As16()
		}
		sa = sa6
		v6Only := 0
		if k.Family == ingress.OnlyIPv6 {
			v6Only = 1
		}
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, v6Only)
	}
	if err == nil {
		err = setFreeBind(fd, mayLackAddr)
	}
	if err == nil {
		err = unix.Bind(fd, sa)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return fileDescriptor(fd), nil
}

// bindSCTP binds an SCTP port, which package net cannot. If the kernel has no SCTP, no program can bind the port, and
// nothing needs to be done.
func bindSCTP(k ingress.PortKey, mayLackAddr bool) (io.Closer, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return noSocket{}, nil
	}
	sa := &unix.SockaddrInet4{Port: int(k.Published)}
	if k.HostIP.Is4() {
		sa.Addr = k.HostIP.As4()
	}
	// The socket is IPv4, so for an IPv6 address it would bind 0.0.0.0. That would block the port on all other floating
	// addresses, or for IPv4.
	if k.HostIP.Is6() && mayLackAddr || k.Family == ingress.OnlyIPv6 {
		unix.Close(fd)
		return noSocket{}, nil
	}
	if err = setFreeBind(fd, mayLackAddr); err == nil {
		err = unix.Bind(fd, sa)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return fileDescriptor(fd), nil
}

// noSocket stands in for the socket of a port that the Holder need not or cannot bind itself.
type noSocket struct{}

func (noSocket) Close() error { return nil }

type fileDescriptor int

func (f fileDescriptor) Close() error { return unix.Close(int(f)) }

// describePortOwner returns the name of the program that has bound a port, if the system reveals it.
func describePortOwner(k ingress.PortKey) string {
	if who, _ := hostport.Find(k.Protocol, k.HostIP, k.Published); who.PID != 0 {
		return who.String()
	}
	return "another program"
}

// explainBindError returns the reason that Degraded reports for a failed bind.
func (h *Holder) explainBindError(k ingress.PortKey, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		for held := range h.held {
			samePort := held.Protocol == k.Protocol && held.Published == k.Published
			if samePort && held.SharesAddress(k) {
				return fmt.Errorf("port %s is published on this node already, as %s", k, held)
			}
		}
		return fmt.Errorf("port %s is held by %s", k, describePortOwner(k))
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("port %s cannot be held: %s is no address of this node", k, k.HostIP)
	}
	return fmt.Errorf("port %s cannot be held on this node: %w", k, err)
}
