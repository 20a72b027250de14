package member

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// network sends the members' packets and streams in memory, so that a test can use virtual time (testing/synctest).
type network struct {
	mu    sync.Mutex
	ports map[string]*port // by address
	// lost reports whether packets between two addresses are dropped. There are no errors, and connections hang.
	lost func(from, to string) bool
	// mute is an address that sends no packets, but still accepts connections.
	mute atomic.Pointer[string]
	// redial is the pause between the attempts of a connection that hangs.
	redial time.Duration
	sent   atomic.Int64 // octets, with an estimate of the headers
	// lines has the line of each address. If it is nil, all traffic arrives at once.
	lines map[string]*line
}

// Octets of Ethernet, IP and UDP headers, and of a TCP connection's packets without data, at each end.
const packetHeaders, streamHeaders = 42, 5 * 66

// counted is a stream whose octets are counted.
type counted struct {
	net.Conn
	sent *atomic.Int64
}

func (c counted) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b) * 11 / 10)) // with headers and acknowledgements
	return c.Conn.Write(b)
}

// port is the transport of one member.
type port struct {
	*network
	addr    string
	packets chan *memberlist.Packet
	streams chan net.Conn
	ended   chan struct{}
	end     func()
}

func (n *network) listen(c *memberlist.Config) (memberlist.Transport, error) {
	addr := net.TCPAddr{IP: net.ParseIP(c.BindAddr), Port: c.BindPort}
	p := &port{network: n, addr: addr.String(), packets: make(chan *memberlist.Packet, 1024), streams: make(chan net.Conn), ended: make(chan struct{})}
	p.end = sync.OnceFunc(func() { close(p.ended) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[p.addr] = p
	return p, nil
}

// cut replaces lost.
func (n *network) cut(lost func(from, to string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = lost
}

// to returns the port at an address. It is nil if the port does not exist or cannot be reached.
func (p *port) to(addr string) (_ *port, lost bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost != nil && p.lost(p.addr, addr) {
		return nil, true
	}
	return p.ports[addr], false
}

func (p *port) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	return net.ParseIP(ip), port, nil
}

func (p *port) WriteTo(b []byte, addr string) (time.Time, error) {
	p.sent.Add(int64(len(b) + packetHeaders))
	if mute := p.mute.Load(); mute != nil && *mute == p.addr {
		return time.Now(), nil
	}
	packet := &memberlist.Packet{Buf: append([]byte(nil), b...), From: net.UDPAddrFromAddrPort(netip.MustParseAddrPort(p.addr))}
	deliver := func() {
		if other, _ := p.to(addr); other != nil {
			packet.Timestamp = time.Now()
			select {
			case other.packets <- packet:
			default: // like a full socket buffer
			}
		}
	}
	if p.lines == nil {
		deliver()
	} else {
		path{p.lines[p.addr], p.lines[addr]}.sendPacket(len(b), deliver)
	}
	return time.Now(), nil
}

func (p *port) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	limit := time.After(timeout)
	if p.lines != nil && !(path{p.lines[p.addr], p.lines[addr]}).shakeHands(timeout) {
		return nil, errors.New("timed out")
	}
	for {
		other, lost := p.to(addr)
		if other != nil {
			here, there := net.Pipe()
			if p.lines != nil {
				here = newLineStream(here, path{p.lines[p.addr], p.lines[addr]})
				there = newLineStream(there, path{p.lines[addr], p.lines[p.addr]})
			}
			select {
			case other.streams <- accepted{counted{there, &p.sent}, p.addr}:
				p.sent.Add(2 * streamHeaders)
				return counted{here, &p.sent}, nil
			case <-other.ended:
				return nil, errors.New("connection refused")
			case <-limit:
				return nil, errors.New("timed out")
			}
		}
		if !lost {
			return nil, errors.New("connection refused")
		}
		select {
		case <-limit:
			return nil, errors.New("timed out")
		case <-time.After(p.redial):
		}
	}
}

// accepted is a stream with the address of its client.
type accepted struct {
	net.Conn
	from string
}

func (a accepted) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(a.from))
}

func (p *port) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p *port) StreamCh() <-chan net.Conn           { return p.streams }
func (p *port) Shutdown() error                     { p.end(); return nil }
