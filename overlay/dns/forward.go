package dns

import (
	"cmp"
	"context"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/swarmnet/swarmnet/model"
)

const queryTimeout = 4500 * time.Millisecond // for all upstreams together, because resolvers give up after 5 s

// forward sends a query to the upstreams of the sandbox. It always returns a response.
func (c *sandbox) forward(ctx context.Context, q *mdns.Msg) *mdns.Msg {
	c.srv.stats.forwarded.Add(1)
	deadline := time.Now().Add(queryTimeout)
	reply := c.askUpstreams(ctx, q)
	if reply == nil || len(reply.Answer) == 0 {
		reply = cmp.Or(c.search(ctx, q, deadline), reply)
	}
	c.tellResult(q, reply)
	if reply == nil {
		c.srv.stats.failed.Add(1)
		return newReply(q, mdns.RcodeServerFailure)
	}
	// After NXDOMAIN, a client's cache would deny the name's addresses, too (RFC 2308 section 5).
	deniesZone := reply.Rcode == mdns.RcodeNameError && asksForZone(q.Question[0])
	if deniesZone && c.isClusterName(q.Question[0]) {
		return authoritativeReply(q)
	}
	reply.Id, reply.Question, reply.Response, reply.Compress = q.Id, q.Question, true, true
	return reply
}

// askUpstreams returns the response of the sandbox's upstreams, or nil. A sandbox without a way out gets NXDOMAIN,
// because musl repeats its query after any other error until its timeout.
func (c *sandbox) askUpstreams(ctx context.Context, q *mdns.Msg) *mdns.Msg {
	if c.own != nil {
		return c.own.ask(ctx, c.background, q, c.Upstreams)
	}
	egress := c.attached.Load().egress
	if egress.Closed {
		return newReply(q, mdns.RcodeNameError)
	}
	servers, fromInside := c.srv.chooseUpstreams(egress)
	if !fromInside {
		return c.srv.host.ask(ctx, c.background, q, servers)
	}
	if len(servers) == 0 && !c.warned.Swap(true) {
		c.srv.cfg.Logger.Warn("dns: a container behind a VPN or a kill switch reaches none of the host's name servers: "+
			"give it --dns", "sandbox", model.ShortID(c.ID))
	}
	return c.fromInside.ask(ctx, c.background, q, servers)
}

// background runs a function that may outlast its query, but not the sandbox.
func (c *sandbox) background(run func(context.Context)) { c.wg.Go(func() { run(c.ctx) }) }

// upstreamQuery returns the query for an upstream. It has the question and flags and, from the OPT record, whether
// DNSSEC records are wanted. Other options (cookies, client subnets) only concern the client and us.
func upstreamQuery(q *mdns.Msg) *mdns.Msg {
	out := &mdns.Msg{
		MsgHdr:   mdns.MsgHdr{RecursionDesired: q.RecursionDesired, CheckingDisabled: q.CheckingDisabled, AuthenticatedData: q.AuthenticatedData},
		Question: q.Question,
	}
	if opt := q.IsEdns0(); opt != nil {
		o := newOPT(opt.Do())
		o.SetUDPSize(ednsSize)
		out.Extra = []mdns.RR{o}
	}
	return out
}
