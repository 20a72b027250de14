package dns

import (
	"context"
	"time"

	mdns "github.com/miekg/dns"
)

// search looks for the addresses of a name without dots in the sandbox's search domains. It returns a response with a
// CNAME to the first name that exists, or nil. With ndots:0, glibc would do this itself, but musl does not. A higher
// ndots is no cure, because names of the cluster would then wait for the upstreams, which could also shadow them.
func (c *sandbox) search(ctx context.Context, q *mdns.Msg, deadline time.Time) *mdns.Msg {
	short := q.Question[0]
	if mdns.CountLabel(short.Name) != 1 || short.Qtype != mdns.TypeA && short.Qtype != mdns.TypeAAAA {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for _, domain := range c.Search {
		name := mdns.Fqdn(short.Name + domain)
		if _, ok := mdns.IsDomainName(name); !ok {
			continue
		}
		full := *q
		full.Question = []mdns.Question{{Name: name, Qtype: short.Qtype, Qclass: short.Qclass}}
		found := c.local(&full)
		if found == nil {
			found = c.askUpstreams(ctx, &full)
		}
		switch {
		case found == nil:
			return nil // the name may exist here, so a later domain must not answer
		case found.Rcode != mdns.RcodeSuccess:
			continue
		}
		reply := newReply(q, mdns.RcodeSuccess)
		if len(found.Answer) > 0 {
			alias := &mdns.CNAME{Hdr: header(short.Name, mdns.TypeCNAME), Target: name}
			reply.Answer = append([]mdns.RR{alias}, found.Answer...)
		}
		if opt := q.IsEdns0(); opt != nil {
			reply.Extra = []mdns.RR{newOPT(opt.Do())}
		}
		return reply
	}
	return nil
}
