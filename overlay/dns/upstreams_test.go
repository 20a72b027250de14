package dns

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	mdns "github.com/miekg/dns"
)

// twoServers are a LAN's name server and a public one, in virtual time. Only the first knows names below lan, and it
// never answers for those below lame.
type twoServers struct {
	*testing.T
	f       *forwarder
	queries sync.WaitGroup
	names   int

	mu       sync.Mutex
	lanDelay time.Duration
	leaked   int // queries of the public server
}

const dead = time.Hour

var lanServer, publicServer = netip.MustParseAddrPort("192.0.2.1:53"), netip.MustParseAddrPort("192.0.2.2:53")

func withTwoServers(t *testing.T, test func(*twoServers)) {
	synctest.Test(t, func(t *testing.T) {
		s := &twoServers{T: t}
		s.f = newForwarder(s.dial, time.Now, 16)
		defer s.queries.Wait()
		test(s)
	})
}

func (s *twoServers) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	client, server := net.Pipe()
	s.mu.Lock()
	defer s.mu.Unlock()
	delay, onLAN := s.lanDelay, addr == lanServer.String()
	if !onLAN {
		delay = 10 * time.Millisecond
		s.leaked++
	}
	s.queries.Go(func() {
		q := new(mdns.Msg)
		raw, _ := readPacket(server)
		if q.Unpack(raw) != nil || onLAN && strings.HasSuffix(q.Question[0].Name, "lame.") {
			return
		}
		answer := positive(netip.MustParseAddrPort(addr).Addr().String())
		if !onLAN && strings.HasSuffix(q.Question[0].Name, "lan.") {
			answer = rcode(mdns.RcodeNameError)
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
			raw, _ := answer(q, false).Pack()
			server.Write(raw)
		}
	})
	return client, nil
}

func (s *twoServers) lanTakes(delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lanDelay = delay
}

// lookUp returns the answer for a name and its duration. A name with a leading dot gets a new first label.
func (s *twoServers) lookUp(name string) string {
	if strings.HasPrefix(name, ".") {
		s.names++
		name = fmt.Sprint("n", s.names, name)
	}
	began := time.Now()
	background := func(run func(context.Context)) { s.queries.Go(func() { run(s.Context()) }) }
	reply := s.f.ask(s.Context(), background, question(name, mdns.TypeA), []netip.AddrPort{lanServer, publicServer})
	return fmt.Sprint(brief(reply), " after ", time.Since(began))
}

func (s *twoServers) want(name, result string) {
	s.Helper()
	if got := s.lookUp(name); got != result {
		s.Errorf("%s: got %s, want %s", name, got, result)
	}
}

func TestSlowUpstreamKeepsItsTurn(t *testing.T) {
	withTwoServers(t, func(s *twoServers) {
		for _, delay := range []time.Duration{300 * time.Millisecond, 2 * time.Second, time.Millisecond} {
			s.lanTakes(delay)
			s.want(".lan", fmt.Sprint("NOERROR 192.0.2.1 after ", delay))
			s.want(".example", fmt.Sprint("NOERROR 192.0.2.1 after ", delay))
		}
		if s.leaked > 0 {
			s.Errorf("the second server got %d queries", s.leaked)
		}
	})
}

func TestSilentUpstreamDelaysOneLookup(t *testing.T) {
	withTwoServers(t, func(s *twoServers) {
		s.lanTakes(dead)
		s.want(".example", "NOERROR 192.0.2.2 after 3.01s")
		s.want("nas.lan", "NXDOMAIN after 510ms")
		for range 1000 {
			s.want(".example", "NOERROR 192.0.2.2 after 10ms")
		}

		// It returns, and is slower than the second.
		s.lanTakes(time.Second)
		time.Sleep(queryTimeout)
		s.want(".example", "NOERROR 192.0.2.2 after 10ms")
		time.Sleep(time.Second)
		s.want("nas.lan", "NOERROR 192.0.2.1 after 1s")
	})
}

func TestOneLameNameHidesNoPrivateName(t *testing.T) {
	withTwoServers(t, func(s *twoServers) {
		s.lanTakes(300 * time.Millisecond)
		s.want(".lame", "NOERROR 192.0.2.2 after 3.01s")
		s.want(".lan", "NOERROR 192.0.2.1 after 300ms")

		// A response to another query shows that the server lives.
		s.lanTakes(time.Second)
		var lame sync.WaitGroup
		lame.Go(func() { s.want("other.lame", "NOERROR 192.0.2.2 after 3.01s") })
		s.want(".lan", "NOERROR 192.0.2.1 after 1s")
		lame.Wait()
		s.want(".example", "NOERROR 192.0.2.1 after 1s")
	})
}
