package member

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// udpSize is the maximum size of a UDP datagram, in octets.
	udpSize = 1 << 16
	// receiveBuffer is the requested size of the receive buffer for bursts, in octets. The kernel may limit it.
	receiveBuffer = 2 << 20
	acceptRetry   = 100 * time.Millisecond
)

// transport sends and receives memberlist's packets and streams, with one UDP and one TCP socket. memberlist's own
// transport allocates 64 KiB for each packet, which causes most of an idle daemon's garbage.
type transport struct {
	tunnel  *tunnel
	tcp     *net.TCPListener
	udp     *net.UDPConn
	log     func(format string, args ...any)
	packets chan *memberlist.Packet
	streams chan net.Conn
	ended   chan struct{}
	end     sync.Once
	wg      sync.WaitGroup
}

// newTransport listens on the configured address.
func newTransport(c *memberlist.Config, inside *tunnel) (*transport, error) {
	ip, err := netip.ParseAddr(c.BindAddr)
	if err != nil {
		return nil, fmt.Errorf("gossip: address to listen on: %w", err)
	}
	t := &transport{
		tunnel: inside, log: c.Logger.Printf, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	return t, t.listen(netip.AddrPortFrom(ip, uint16(c.BindPort)))
}

// listen opens the sockets in the caller's namespace, and reads them until Shutdown.
func (t *transport) listen(at netip.AddrPort) (err error) {
	if t.tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at)); err != nil {
		return err
	}
	if t.udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), t.port()))); err != nil {
		t.tcp.Close()
		return err
	}
	t.ended = make(chan struct{})
	if err := t.udp.SetReadBuffer(receiveBuffer); err != nil {
		return errors.Join(err, t.Shutdown())
	}
	t.wg.Go(t.accept)
	t.wg.Go(t.receive)
	return nil
}

func (t *transport) port() uint16 { return uint16(t.tcp.Addr().(*net.TCPAddr).Port) }

// FinalAdvertiseAddr returns the configured address, or otherwise the one on which we listen.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if ip == "" {
		own := t.tcp.Addr().(*net.TCPAddr)
		return own.IP, own.Port, nil
	}
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, 0, fmt.Errorf("gossip: address to advertise: %w", err)
	}
	return a.Unmap().AsSlice(), port, nil
}

// WriteTo returns the time at which the packet was sent.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	if inner, ok := t.tunnel.route(to); ok {
		t.tunnel.write(b, inner)
		return time.Now(), nil
	}
	_, err = t.udp.WriteToUDPAddrPort(b, to)
	return time.Now(), err
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	to, _ := netip.ParseAddrPort(addr)
	if inner, ok := t.tunnel.route(to); ok {
		return t.tunnel.dial(inner, timeout)
	}
	return (&net.Dialer{Timeout: timeout}).Dial("tcp", addr)
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown closes the sockets and waits until no packet is being read.
func (t *transport) Shutdown() error {
	t.end.Do(func() { close(t.ended) })
	err := errors.Join(t.tcp.Close(), t.udp.Close())
	t.wg.Wait()
	if errors.Is(err, net.ErrClosed) { // Shutdown was called before
		return nil
	}
	return err
}

func (t *transport) accept() {
	for {
		c, err := t.tcp.AcceptTCP()
		switch {
		case err == nil:
			select {
			case t.streams <- c:
			case <-t.ended:
				c.Close()
				return
			}
		case !t.waits(err, "stream"):
			return
		}
	}
}

func (t *transport) receive() {
	buf := make([]byte, udpSize)
	for {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		switch {
		case err == nil && n > 0:
			p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), Timestamp: time.Now(), From: net.UDPAddrFromAddrPort(netip.AddrPortFrom(from.Addr().Unmap(), from.Port()))}
			select {
			case t.packets <- p:
			case <-t.ended:
				return
			}
		case err != nil && !t.waits(err, "packet"):
			return
		}
	}
}

// waits pauses after an error, such as too many open files. It returns false if the transport is shut down.
func (t *transport) waits(err error, what string) bool {
	select {
	case <-t.ended:
		return false
	default:
	}
	t.log("[ERR] memberlist: no %s: %v", what, err)
	select {
	case <-t.ended:
		return false
	case <-time.After(acceptRetry):
		return true
	}
}
