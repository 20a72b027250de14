package dns

import (
	"context"
	"net/netip"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/swarmnet/swarmnet/internal/util/panics"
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

// ProbeOwn is ProbeHost for the name servers of a sandbox. It sends nothing unless the last query has failed,
// because a sandbox that asks for no outside name needs none.
func (s *Server) ProbeOwn(ctx context.Context, id string) (alive, dead []netip.Addr) {
	s.mu.Lock()
	c := s.sandboxes[id]
	s.mu.Unlock()
	if c == nil || c.own == nil || c.own.unanswered.Load() == 0 {
		return nil, nil
	}
	return c.own.probe(ctx, c.Upstreams)
}

// probe asks for localhost, which a server answers without asking others (RFC 6761 section 6.3). Every response counts.
// If the last queries have all failed, it asks for the root instead, because a local stub may have lost its servers.
func (f *forwarder) probe(ctx context.Context, upstreams []netip.AddrPort) (alive, dead []netip.Addr) {
	upstreams = upstreams[:min(len(upstreams), maxUpstreams)]
	name, kind, failing := "localhost.", mdns.TypeA, f.unanswered.Load() >= probeTries
	if failing {
		name, kind = ".", mdns.TypeNS
	}
	responds := make([]bool, len(upstreams))
	var wg panics.WaitGroup
	for i, u := range upstreams {
		wg.Go(func() {
			for try := 0; try < probeTries && !responds[i]; try++ {
				ctx, cancel := context.WithTimeout(ctx, probeTimeout)
				reply, err := exchange(ctx, f.dial, u, new(mdns.Msg).SetQuestion(name, kind))
				cancel()
				responds[i] = err == nil && (!failing || valid(reply))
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
