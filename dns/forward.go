package dns

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	mdns "github.com/miekg/dns"
)

const (
	maxUpstreams = 3
	hedgeDelay   = 150 * time.Millisecond  // before the next upstream is queried, too
	queryTimeout = 4500 * time.Millisecond // for all upstreams together, because resolvers give up after 5 s
	queryLastFor = 15 * time.Second
)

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
	reply.Id, reply.Question, reply.Response, reply.Compress = q.Id, q.Question, true, true
	return reply
}

// askUpstreams returns the response of the sandbox's upstreams, or nil. A sandbox without a way out gets NXDOMAIN,
// because musl repeats its query after any other error until its timeout.
func (c *sandbox) askUpstreams(ctx context.Context, q *mdns.Msg) *mdns.Msg {
	switch {
	case c.own != nil:
		return c.own.ask(ctx, q, c.Upstreams)
	case c.attached.Load().internal:
		return newReply(q, mdns.RcodeNameError)
	case c.confined != nil && c.Confined():
		return c.confined.ask(ctx, q, c.srv.cfg.Upstreams())
	}
	return c.srv.host.ask(ctx, q, c.srv.cfg.Upstreams())
}

// forwarder queries a set of upstreams. It caches their responses and remembers which of them fail.
type forwarder struct {
	dial       Dial
	now        func() time.Time
	cache      *cache
	hedgeDelay atomic.Int64 // a time.Duration; tests change it between questions
	unanswered atomic.Int64 // queries since the last valid response

	mu               sync.Mutex
	queriedLastUntil map[netip.AddrPort]time.Time // end of the time during which an upstream is queried last
}

func newForwarder(dial Dial, now func() time.Time, cached int) *forwarder {
	f := &forwarder{dial: dial, now: now, cache: newCache(cached), queriedLastUntil: map[netip.AddrPort]time.Time{}}
	f.hedgeDelay.Store(int64(hedgeDelay))
	return f
}

type outcome struct {
	from  int
	reply *mdns.Msg
	err   error
}

// ask queries the upstreams in parallel, each after a delay. NOERROR and NXDOMAIN are valid responses. After any
// other one, the next upstream is queried at once. ask returns nil if no upstream has a valid response.
func (f *forwarder) ask(parent context.Context, q *mdns.Msg, upstreams []netip.AddrPort) *mdns.Msg {
	if reply := f.cache.get(q, f.now()); reply != nil {
		return reply
	}
	upstreams = f.order(upstreams)
	if len(upstreams) == 0 {
		return nil
	}
	f.unanswered.Add(1)
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithTimeout(parent, queryTimeout)
	defer cancel()
	out := upstreamQuery(q)
	results := make(chan outcome, len(upstreams)) // large enough that no sender blocks
	started, ended := 0, make([]bool, len(upstreams))
	next := func() {
		if i := started; i < len(upstreams) {
			started++
			attempts.Go(func() {
				reply, err := exchange(ctx, f.dial, upstreams[i], out)
				results <- outcome{i, reply, err}
			})
		}
	}
	next()
	hedgeDelay := time.Duration(f.hedgeDelay.Load())
	timer := time.NewTicker(hedgeDelay)
	defer timer.Stop()
	for failed := 0; failed < len(upstreams); {
		select {
		case <-ctx.Done():
			if parent.Err() == nil {
				f.queryLast(upstreams[:started], ended)
			}
			return nil
		case <-timer.C:
			next()
		case r := <-results:
			ended[r.from] = true
			if r.err == nil && valid(r.reply) {
				f.unanswered.Store(0)
				f.queryLast(upstreams[:r.from], ended) // these were queried earlier and have not responded
				f.cache.put(q, r.reply, f.now())
				return r.reply
			}
			if r.err != nil && parent.Err() == nil {
				f.queryLast(upstreams[r.from:r.from+1], nil)
			}
			failed++
			next()
			timer.Reset(hedgeDelay)
		}
	}
	return nil
}

func valid(reply *mdns.Msg) bool {
	return reply.Rcode == mdns.RcodeSuccess || reply.Rcode == mdns.RcodeNameError
}

// order removes our own address, moves upstreams to the end that did not respond, and returns the first few.
func (f *forwarder) order(upstreams []netip.AddrPort) []netip.AddrPort {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	var good, bad []netip.AddrPort
	for _, u := range upstreams {
		if !u.IsValid() || u.Addr().Unmap() == Address {
			continue
		}
		if len(good)+len(bad) == maxUpstreams {
			break
		}
		if f.queriedLastUntil[u].After(now) {
			bad = append(bad, u)
		} else {
			good = append(good, u)
		}
	}
	return append(good, bad...)
}

// queryLast marks the upstreams that have not ended, so that they are queried last for a while.
func (f *forwarder) queryLast(upstreams []netip.AddrPort, ended []bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	maps.DeleteFunc(f.queriedLastUntil, func(_ netip.AddrPort, until time.Time) bool { return !until.After(now) })
	for i, u := range upstreams {
		if ended == nil || !ended[i] {
			f.queriedLastUntil[u] = now.Add(queryLastFor)
		}
	}
}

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
