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
	for i := range count {
		if i%50 == 49 { // a pause keeps the server's socket from overflowing
			time.Sleep(10 * time.Millisecond)
		}
		raw, err := new(dns.Msg).SetQuestion(dns.Fqdn(fmt.Sprintf("q%d.%s", i, domain)), dns.TypeA).Pack()
		if err != nil {
			return nil, err
		}
		if _, err := conn.Write(raw); err != nil {
			return nil, err
		}
	}
	codes, buf := map[string]int{}, make([]byte, 4096)
	for {
		if err := conn.SetReadDeadline(time.Now().Add(quiet)); err != nil {
			return nil, err
		}
		n, err := conn.Read(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return codes, nil
		}
		if err != nil {
			return nil, err
		}
		reply := new(dns.Msg)
		if err := reply.Unpack(buf[:n]); err != nil {
			return nil, fmt.Errorf("%s answers what cannot be read: %w", server, err)
		}
		codes[dns.RcodeToString[reply.Rcode]]++
	}
}
