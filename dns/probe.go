package dns

import (
	"context"
	"net/netip"
	"sync"
	"time"

	mdns "github.com/miekg/dns"
)

// A name server counts as dead after so many queries without a response.
const probeTries, probeTimeout = 3, 600 * time.Millisecond

// Configured reports whether a host's resolv.conf names a server.
func Configured(hostResolv []byte) bool {
	servers, _, _ := parseResolvConf(hostResolv)
	return len(servers) > 0
}

// ProbeHost sends queries to the host's name servers, and returns those that respond and those that do not.
func (s *Server) ProbeHost(ctx context.Context) (alive, dead []netip.Addr) {
	return s.host.probe(ctx, s.cfg.Upstreams())
}

// ProbeOwn is ProbeHost for the name servers of a sandbox. It sends nothing unless one of them has failed before,
// because a sandbox that asks for no outside name needs none.
func (s *Server) ProbeOwn(ctx context.Context, id string) (alive, dead []netip.Addr) {
	s.mu.Lock()
	c := s.sandboxes[id]
	s.mu.Unlock()
	if c == nil || c.own == nil || !c.own.hasFailed() {
		return nil, nil
	}
	return c.own.probe(ctx, c.Upstreams)
}

func (f *forwarder) hasFailed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queriedLastUntil) > 0
}

// probe asks for localhost, which a server answers without asking others (RFC 6761 section 6.3). Every response counts.
func (f *forwarder) probe(ctx context.Context, upstreams []netip.AddrPort) (alive, dead []netip.Addr) {
	upstreams = upstreams[:min(len(upstreams), maxUpstreams)]
	responds := make([]bool, len(upstreams))
	var wg sync.WaitGroup
	for i, u := range upstreams {
		wg.Go(func() {
			for try := 0; try < probeTries && !responds[i]; try++ {
				ctx, cancel := context.WithTimeout(ctx, probeTimeout)
				_, err := exchange(ctx, f.dial, u, new(mdns.Msg).SetQuestion("localhost.", mdns.TypeA))
				cancel()
				responds[i] = err == nil
			}
		})
	}
	wg.Wait()
	for i, u := range upstreams {
		if responds[i] {
			alive = append(alive, u.Addr())
		} else if ctx.Err() == nil {
			dead = append(dead, u.Addr())
		}
	}
	return alive, dead
}
