package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
)

// maxForwarded is the maximum number of forwarded queries of one sandbox at a time, as in Docker. More are refused, so
// that one sandbox cannot block the others.
const maxForwarded = 1024

const (
	maxQuery = 4096 // octets; a query has one name and possibly an OPT record
	maxConns = 1024 // maximum number of TCP connections of one sandbox
	idleConn = 10 * time.Second
)

// sandbox serves one attached sandbox. It has a goroutine for packets, one that accepts connections, one for each
// connection, and one for each forwarded query.
type sandbox struct {
	Client
	srv      *Server
	attached atomic.Pointer[attachedNetworks]
	onlyTask atomic.Pointer[model.TaskID]
	own      *forwarder // for the sandbox's own upstreams; nil if it has none
	inFlight chan struct{}
	refused  atomic.Uint64 // number of queries over maxForwarded
	conns    chan struct{}
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	fromInside     *forwarder  // for the host's name servers: see chooseUpstreams
	warned         atomic.Bool // the log says that it reaches none of them
	retries        retries
	lastUnresolved atomic.Value // a string: the name of the last failed lookup
}

type attachedNetworks struct {
	networks []model.NetworkID
	egress   Egress
}

func newSandbox(s *Server, sb Client) *sandbox {
	c := &sandbox{Client: sb, srv: s, inFlight: make(chan struct{}, maxForwarded)}
	c.conns = make(chan struct{}, maxConns)
	c.attached.Store(&attachedNetworks{networks: sb.Networks, egress: sb.Egress})
	c.onlyTask.Store(new(sb.OnlyTask))
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.fromInside = newForwarder(sb.Dial, s.cfg.Clock, 256)
	if len(sb.Upstreams) > 0 {
		dial := sb.Dial
		if dial == nil {
			dial = s.cfg.Dial
		}
		cached := 256
		if sb.Uncached {
			cached = 0
		}
		c.own = newForwarder(dial, s.cfg.Clock, cached)
	}
	return c
}

// asker returns the sandbox as the records know it.
func (c *sandbox) asker() records.Client {
	return records.Client{Networks: c.attached.Load().networks, Deployment: c.Deployment}
}

func (c *sandbox) start() {
	c.wg.Go(c.servePackets)
	if c.TCP != nil {
		c.wg.Go(c.serveConns)
	}
}

func (c *sandbox) close() {
	c.cancel()
	c.UDP.Close()
	if c.TCP != nil {
		c.TCP.Close()
	}
	c.wg.Wait()
}

// failed handles an error of a socket. It returns true if the socket is closed. Other errors, such as a lack of
// memory, are temporary. After them it waits, so that the loop does not spin.
func (c *sandbox) failed(what string, err error) bool {
	if errors.Is(err, net.ErrClosed) || c.ctx.Err() != nil {
		return true
	}
	c.srv.cfg.Logger.Warn("dns: socket of a sandbox", "sandbox", c.ID, "op", what, "err", err)
	select {
	case <-c.ctx.Done():
		return true
	case <-time.After(100 * time.Millisecond):
		return false
	}
}

// servePackets answers queries for known names itself. Goroutines forward the others, so that a slow upstream delays
// no other query.
func (c *sandbox) servePackets() {
	in, out := make([]byte, maxQuery), make([]byte, 0, 1024)
	for {
		n, from, err := c.UDP.ReadFrom(in)
		if err != nil {
			if c.failed("read", err) {
				return
			}
			continue
		}
		q, reply := c.replyLocally(in[:n])
		switch {
		case reply != nil:
			out = c.writePacket(q, reply, from, out)
		case q == nil:
		case !c.acquireSlot():
			out = c.writePacket(q, newReply(q, mdns.RcodeRefused), from, out)
		default:
			c.wg.Go(func() {
				defer c.releaseSlot()
				c.writePacket(q, c.forward(c.ctx, q), from, nil)
			})
		}
	}
}

// writePacket sends a reply, truncated to the client's buffer size (RFC 1035 section 4.2.1, RFC 6891 section 6.2.5).
// It returns the buffer for reuse.
func (c *sandbox) writePacket(q, reply *mdns.Msg, to net.Addr, buf []byte) []byte {
	size := mdns.MinMsgSize
	if q != nil {
		if opt := q.IsEdns0(); opt != nil {
			size = max(size, int(opt.UDPSize()))
		}
	}
	reply.Truncate(size)
	raw, err := reply.PackBuffer(buf[:cap(buf)])
	if err != nil {
		return buf
	}
	if _, err := c.UDP.WriteTo(raw, to); err != nil && c.ctx.Err() == nil {
		c.srv.cfg.Logger.Debug("dns: answer not sent", "sandbox", c.ID, "err", err)
	}
	if cap(raw) > cap(buf) {
		return raw[:0]
	}
	return buf
}

func (c *sandbox) acquireSlot() bool {
	select {
	case c.inFlight <- struct{}{}:
		return true
	default:
		c.refused.Add(1)
		c.srv.stats.refused.Add(1)
		return false
	}
}

func (c *sandbox) releaseSlot() { <-c.inFlight }

func (c *sandbox) serveConns() {
	for {
		conn, err := c.TCP.Accept()
		if err != nil {
			if c.failed("accept", err) {
				return
			}
			continue
		}
		select {
		case c.conns <- struct{}{}:
			c.wg.Go(func() {
				defer func() { <-c.conns }()
				c.serveConn(conn)
			})
		default:
			conn.Close()
		}
	}
}

// serveConn answers the queries of a connection in their order (RFC 1035 section 4.2.2).
func (c *sandbox) serveConn(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(c.ctx, func() { conn.Close() })()
	buf := make([]byte, maxQuery)
	for {
		if err := conn.SetDeadline(time.Now().Add(idleConn)); err != nil {
			return
		}
		var head [2]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return
		}
		n := int(binary.BigEndian.Uint16(head[:]))
		if n > len(buf) {
			return
		}
		if _, err := io.ReadFull(conn, buf[:n]); err != nil {
			return
		}
		reply := c.answer(c.ctx, buf[:n])
		if reply == nil {
			return
		}
		raw, err := packForStream(reply)
		if err != nil {
			return
		}
		if _, err := conn.Write(raw); err != nil {
			return
		}
	}
}

// answer returns the reply to a query, or nil if there is none.
func (c *sandbox) answer(ctx context.Context, raw []byte) *mdns.Msg {
	q, reply := c.replyLocally(raw)
	switch {
	case reply != nil || q == nil:
		return reply
	case !c.acquireSlot():
		return newReply(q, mdns.RcodeRefused)
	}
	defer c.releaseSlot()
	return c.forward(ctx, q)
}

// replyLocally returns the reply to a query if no upstream is needed. If reply is nil, q must be forwarded. If both are
// nil, there is no answer.
func (c *sandbox) replyLocally(raw []byte) (q, reply *mdns.Msg) {
	q, reply = c.parse(raw)
	if q != nil && reply == nil {
		reply = c.local(q)
	}
	return q, reply
}

func packForStream(m *mdns.Msg) ([]byte, error) {
	m.Truncate(mdns.MaxMsgSize)
	raw, err := m.PackBuffer(make([]byte, 0, 2048))
	if err != nil {
		return nil, err
	}
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, len(raw)+2), uint16(len(raw))), raw...), nil
}
