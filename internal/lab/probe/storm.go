package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/miekg/dns"
)

// Storm sends count queries to a DNS server in a burst, each for another name below domain. It counts the
// responses by their code, until none has arrived for the duration quiet.
func Storm(ctx context.Context, server, domain string, count int, quiet time.Duration) (map[string]int, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "udp", server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.(*net.UDPConn).SetReadBuffer(4 << 20) // as far as the kernel allows
	s := storm{conn: &dns.Conn{Conn: conn, UDPSize: 4096}, quiet: quiet, codes: map[string]int{}}
	for i := range count {
		query := new(dns.Msg).SetQuestion(dns.Fqdn(fmt.Sprintf("q%d.%s", i, domain)), dns.TypeA)
		if err := s.conn.WriteMsg(query); err != nil {
			return nil, err
		}
		if (i+1)%stormBatch == 0 {
			if err := s.awaitServer(); err != nil {
				return nil, err
			}
		}
	}
	return s.codes, s.countUntil(func(*dns.Msg) bool { return false })
}

// stormBatch is a number of queries that fits into the server's socket.
const stormBatch = 50

type storm struct {
	conn  *dns.Conn
	quiet time.Duration
	codes map[string]int
}

// awaitServer returns once the server has read all queries. It sends a status request, which servers refuse at once.
func (s storm) awaitServer() error {
	if err := s.conn.WriteMsg(&dns.Msg{MsgHdr: dns.MsgHdr{Opcode: dns.OpcodeStatus}}); err != nil {
		return err
	}
	return s.countUntil(isStatus)
}

func isStatus(m *dns.Msg) bool { return m.Opcode == dns.OpcodeStatus }

// countUntil counts the responses to queries, until the last one has come or the server is quiet.
func (s storm) countUntil(last func(*dns.Msg) bool) error {
	for {
		if err := s.conn.SetReadDeadline(time.Now().Add(s.quiet)); err != nil {
			return err
		}
		reply, err := s.conn.ReadMsg()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read a response of %s: %w", s.conn.RemoteAddr(), err)
		}
		if !isStatus(reply) {
			s.codes[dns.RcodeToString[reply.Rcode]]++
		}
		if last(reply) {
			return nil
		}
	}
}
